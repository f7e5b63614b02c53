# A whole organism on one machine: nine seats, a runner, and a git gate that guards a repository on your forge.
# All keys are on this machine, so use it only as a trial. docs/operate/containers.md leads to the first landing.
#
# Persons and agents reach the seats at ports of 127.0.0.1, which other machines cannot reach.
# Use HTTPS for the forge. ssh does not work here, because the image has no account for OWNER.
x-seat: &seat
  image: redlatch
  user: ${OWNER:?set OWNER to your UID:GID}
  environment: { HOME: /var/lib/redlatch }
  working_dir: /etc/redlatch
  init: true
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: [CMD, seat, ready]
    interval: 10s
services:
  n1:
    <<: *seat
    ports: ["127.0.0.1:7411:7401"]
    volumes: ["./organism/n1/etc:/etc/redlatch", "./organism/n1/data:/var/lib/redlatch"]
  n2:
    <<: *seat
    ports: ["127.0.0.1:7412:7401"]
    volumes: ["./organism/n2/etc:/etc/redlatch", "./organism/n2/data:/var/lib/redlatch"]
  n3:
    <<: *seat
    ports: ["127.0.0.1:7413:7401"]
    volumes: ["./organism/n3/etc:/etc/redlatch", "./organism/n3/data:/var/lib/redlatch"]
  v1:
    <<: *seat
    ports: ["127.0.0.1:7421:7500"]
    volumes: ["./organism/v1/etc:/etc/redlatch", "./organism/v1/data:/var/lib/redlatch"]
  v2:
    <<: *seat
    ports: ["127.0.0.1:7422:7500"]
    volumes: ["./organism/v2/etc:/etc/redlatch", "./organism/v2/data:/var/lib/redlatch"]
  v3:
    <<: *seat
    ports: ["127.0.0.1:7423:7500"]
    volumes: ["./organism/v3/etc:/etc/redlatch", "./organism/v3/data:/var/lib/redlatch"]
  v4:
    <<: *seat
    ports: ["127.0.0.1:7424:7500"]
    volumes: ["./organism/v4/etc:/etc/redlatch", "./organism/v4/data:/var/lib/redlatch"]
  sentinel:
    <<: *seat
    # A stop comes before the other seats of this machine. The default is 1024.
    cpu_shares: 10240
    ports: ["127.0.0.1:7414:7600"]
    volumes: ["./organism/sentinel/etc:/etc/redlatch", "./organism/sentinel/data:/var/lib/redlatch"]
  actuator:
    <<: *seat
    cpu_shares: 10240
    ports: ["127.0.0.1:7415:7701"]
    volumes: ["./organism/actuator/etc:/etc/redlatch", "./organism/actuator/data:/var/lib/redlatch"]
  gate:
    <<: *seat
    volumes: ["./organism/gate/etc:/etc/redlatch", "./organism/gate/data:/var/lib/redlatch"]
  runner:
    <<: *seat
    # The sandbox of a check creates namespaces, and mounts a new /proc. With podman, set UNMASK to unmask=ALL.
    security_opt: ["no-new-privileges:true", seccomp=unconfined, apparmor=unconfined, "${UNMASK:-systempaths=unconfined}"]
    volumes: ["./organism/runner/etc:/etc/redlatch", "./organism/runner/data:/var/lib/redlatch"]
