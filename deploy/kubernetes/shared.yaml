# Experimental: no pod has run from these manifests yet.
#
# What all seats of a namespace share: who may call them, and how many may be away during maintenance. Apply it before
# the first seat.
#
# Callers without a seat are pods with the label `role`: agent, effector, gate, operator, person, relay or runner.
#
# These rules match pods of this namespace only. For a party outside the cluster, add an `ipBlock` to the ingress and
# egress rules that name its role: docs/operate/deployment.md#seats-outside-the-cluster

# Nodes: 7400 for nodes, 7401 for all other enrolled callers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redlatch-node
spec:
  podSelector:
    matchLabels:
      app: redlatch
      role: node
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 7400
      from:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [node]
    - ports:
        - port: 7401
      from:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [verifier, sentinel, actuator, agent, effector, gate, operator, person, relay, runner]
---
# Verifiers: nodes, verifiers and operators.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redlatch-verifier
spec:
  podSelector:
    matchLabels:
      app: redlatch
      role: verifier
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 7500
      from:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [node, verifier, operator]
---
# The sentinel: no agent may reach it. It calls the actuator and the nodes, as in docs/operate/firewall.md.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redlatch-sentinel
spec:
  podSelector:
    matchLabels:
      app: redlatch
      role: sentinel
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: 7600
      from:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [node, verifier, effector, gate, operator, person, relay, runner]
  egress:
    - ports:
        - port: 7700
      to:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [actuator]
    - ports:
        - port: 7401
      to:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [node]
    # Names of hosts.
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
---
# The actuator: the RED line is for the sentinel alone, as in docs/operate/firewall.md.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redlatch-actuator
spec:
  podSelector:
    matchLabels:
      app: redlatch
      role: actuator
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: 7700
      from:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [sentinel]
    - ports:
        - port: 7701
      from:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [effector, gate, operator, relay]
  egress:
    - ports:
        - port: 7401
      to:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [node]
    # Names of hosts.
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
---
# Effectors: the parties that call or read actions, and runners that fetch the files of a release.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redlatch-effector
spec:
  podSelector:
    matchLabels:
      app: redlatch
      role: effector
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 7810
      from:
        - podSelector:
            matchExpressions:
              - key: role
                operator: In
                values: [agent, operator, person, runner]
---
# Relays and runners accept no calls.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redlatch-no-listener
spec:
  podSelector:
    matchLabels:
      app: redlatch
    matchExpressions:
      - key: role
        operator: In
        values: [relay, runner]
  policyTypes: [Ingress]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redlatch-node
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: redlatch
      role: node
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redlatch-verifier
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: redlatch
      role: verifier
