# Experimental: no pod has run from these manifests yet.
#
# A relay, a runner or an effector. Push the image as seat.yaml says. Then apply this file once for each service:
#
#   sed "s|IMAGE|$image|; s/ROLE/$role/; s/NAME/$name/; s/#$role: //" service.yaml | kubectl apply -f -
#
# The last expression turns on the lines for that role. Enrol the service inside its pod: docs/operate/containers.md
apiVersion: v1
kind: Service
metadata:
  name: NAME
  labels:
    app: redlatch
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    service: NAME
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: NAME
  labels:
    app: redlatch
spec:
  replicas: 1
  podManagementPolicy: Parallel
  serviceName: NAME
  selector:
    matchLabels:
      service: NAME
  template:
    metadata:
      labels:
        app: redlatch
        role: ROLE
        service: NAME
    spec:
      # A runner runs the code of agents, so no other party shares its machine. Each seat also keeps its own machine.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions:
                  - key: role
                    operator: In
                    values: [runner, agent]
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The pod's own process 1 then reaps the orphans that git and other programs leave.
      shareProcessNamespace: true
      # An effector lets running calls end.
      #effector: terminationGracePeriodSeconds: 3600
      # Kubernetes accepts `procMount: Unmasked` only in a user namespace.
      #runner: hostUsers: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each start would open the keys to the group, and the service would refuse them.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        # `kubectl exec` enters this container. It also runs while the service cannot start.
        - name: admin
          image: IMAGE
          imagePullPolicy: IfNotPresent
          command: [sleep, infinity]
          workingDir: /etc/redlatch
          securityContext: &restrictions
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
            # For bubblewrap: docs/operate/containers.md#what-bubblewrap-needs
            #runner: procMount: Unmasked
            #runner: seccompProfile: {type: Unconfined}
            #runner: appArmorProfile: {type: Unconfined}
          volumeMounts: &mounts
            - name: configuration
              mountPath: /etc/redlatch
            - name: data
              mountPath: /var/lib/redlatch
            - name: temporary
              mountPath: /tmp
        - name: redlatch
          image: IMAGE
          imagePullPolicy: IfNotPresent
          resources:
            requests:
              cpu: 500m
              #relay: memory: 512Mi
              #effector: memory: 512Mi
              ephemeral-storage: 256Mi
            # `slots` times `memory_bytes_max`, and 1 GiB for the runner. Kubernetes also requests this much.
            #runner: limits: {memory: 9Gi}
          securityContext: *restrictions
          volumeMounts: *mounts
          startupProbe:
            exec:
              command: [seat, alive]
            failureThreshold: 30
            timeoutSeconds: 5
          livenessProbe:
            exec:
              command: [seat, alive]
            timeoutSeconds: 5
          readinessProbe:
            exec:
              command: [seat, ready]
            timeoutSeconds: 5
      volumes:
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: configuration
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests:
            storage: 1Gi
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests:
            storage: 40Gi
