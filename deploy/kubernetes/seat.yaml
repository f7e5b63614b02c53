# Experimental: no pod has run from these manifests yet.
#
# One seat of an organism: a node, a verifier, the sentinel or the actuator.
#
# Build the image (deploy/container/Containerfile), and push it to a registry that the cluster can read. Give each build
# a new tag, because a machine pulls each tag only once:
#
#   image="$REGISTRY/redlatch:$(git rev-parse --short HEAD)"
#   docker tag redlatch "$image" && docker push "$image"
#
# Apply this file once for each seat:
#
#   sed "s|IMAGE|$image|; s/ROLE/node/; s/SEAT/n1/; s/ZONE/zone-a/" seat.yaml | kubectl apply -f -
#
# Use the container image for `redlatch enrol` and `redlatch install`, with the folder n1 mounted as /etc/redlatch.
#   enrol      with --address n1.NAMESPACE.svc, and with the zone as its --domain
#   install    with --listen 0.0.0.0 --no-firewall
# Then pass on what they wrote:
#
#   kubectl create configmap n1 --from-file=n1 --from-file=n1/tls/tls.pem --from-file=n1/tls/ca.pem
#   kubectl create secret generic n1 --from-file=n1/keys --from-file=n1/tls/tls.key
#
# A verifier that fetches with ssh also needs a read-only key, and the host key of the git server:
#
#   kubectl create secret generic v1-ssh --from-file=id_ed25519 --from-file=known_hosts
#
# These manifests connect seats within one namespace of one cluster only. An administrator of the cluster can read the
# keys and stop the processes, so sentinel and actuator belong outside. That needs other addresses and more rules:
# docs/operate/deployment.md#seats-outside-the-cluster
apiVersion: v1
kind: Service
metadata:
  name: SEAT
  labels:
    app: redlatch
spec:
  clusterIP: None
  # A process is ready only after it has reached its peers, so they must find it earlier.
  publishNotReadyAddresses: true
  selector:
    seat: SEAT
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: SEAT
  labels:
    app: redlatch
spec:
  # Never more than one: two processes with the same keys would contradict each other.
  replicas: 1
  # With the default policy, a corrected manifest does not replace a pod that never became ready.
  podManagementPolicy: Parallel
  serviceName: SEAT
  selector:
    matchLabels:
      seat: SEAT
  template:
    metadata:
      labels:
        app: redlatch
        role: ROLE
        seat: SEAT
    spec:
      # The zone is the failure domain that the seat was enrolled with.
      nodeSelector:
        topology.kubernetes.io/zone: ZONE
      # No two seats share a machine.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: redlatch
      automountServiceAccountToken: false
      # The processes read variables that begin with REDLATCH_ as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each start would open the files of the store to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: redlatch
          image: IMAGE
          imagePullPolicy: IfNotPresent
          # Kubernetes first evicts pods that use more than they request. For a verifier, add the memory of git and of
          # other evaluators (`memory_bytes_max`). There are no limits, because a limit could delay or prevent a stop.
          resources:
            requests:
              cpu: 500m
              memory: 512Mi
              ephemeral-storage: 256Mi
          env:
            - name: CREDENTIALS_DIRECTORY
              value: /run/credentials
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          # The diagnostics port listens on loopback only, so the probes run inside the container.
          livenessProbe:
            exec:
              command: [seat, alive]
            initialDelaySeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            exec:
              command: [seat, ready]
            timeoutSeconds: 5
          volumeMounts:
            - name: configuration
              mountPath: /etc/redlatch
              readOnly: true
            - name: keys
              mountPath: /run/credentials
              readOnly: true
            - name: data
              mountPath: /var/lib/redlatch
            - name: ssh
              mountPath: /var/lib/redlatch/.ssh
              readOnly: true
            - name: temporary
              mountPath: /tmp
      volumes:
        - name: configuration
          projected:
            sources:
              - configMap:
                  name: SEAT
              - configMap:
                  name: SEAT
                  items:
                    - key: tls.pem
                      path: tls/tls.pem
                    - key: ca.pem
                      path: tls/ca.pem
        - name: keys
          secret:
            secretName: SEAT
            defaultMode: 0400
        - name: ssh
          secret:
            secretName: SEAT-ssh
            optional: true
            defaultMode: 0400
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests:
            storage: 10Gi
