# One seat of an organism: a node, a verifier, the sentinel or the actuator. Apply it once for each seat:
#
#   sed 's/ROLE/node/; s/SEAT/n1/; s/ZONE/zone-a/' seat.yaml | kubectl apply -f -
#
# Use the container image for `redlatch enrol` and `redlatch install`, with the folder n1 mounted as /etc/redlatch.
#   enrol      with --address n1.NAMESPACE.svc, and with the zone as its --domain
#   install    with --listen 0.0.0.0
# Then pass on what they wrote:
#
#   kubectl create configmap n1 --from-file=n1 --from-file=n1/tls/tls.pem --from-file=n1/tls/ca.pem
#   kubectl create secret generic n1 --from-file=n1/keys --from-file=n1/tls/tls.key
#
# An administrator of the cluster can read these keys and stop these processes. So sentinel and actuator belong in other
# clusters, or on hosts of their own (docs/operate/layouts.md).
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
          image: redlatch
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
