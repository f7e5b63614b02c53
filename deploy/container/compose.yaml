# Nine containers on one machine, to try how an organism is founded. All keys are on this machine, so use it for nothing
# else. Build the image first (Containerfile). Then, in this folder:
#
#   export OWNER="$(id -u):$(id -g)"
#   mkdir -p organism/{n1,n2,n3,v1,v2,v3,v4,sentinel,actuator}/{etc,data}
#   docker compose run --rm --no-deps n1 enrol node n1 --address n1 --domain one        # likewise for each seat
#
# Found the organism from the files organism/*/etc/*.enrol with `redlatch found`. Install its bundle in each seat:
#
#   docker compose run --rm --no-deps -v "$PWD/bundle:/bundle:ro" n1 install /bundle --listen 0.0.0.0
#   docker compose up -d
#
# Verifiers cannot fetch with ssh here, because the image has no account for OWNER.
x-seat: &seat
  image: redlatch
  user: ${OWNER:?export OWNER first, as the top of this file says}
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
    volumes: ["./organism/n1/etc:/etc/redlatch", "./organism/n1/data:/var/lib/redlatch"]
  n2:
    <<: *seat
    volumes: ["./organism/n2/etc:/etc/redlatch", "./organism/n2/data:/var/lib/redlatch"]
  n3:
    <<: *seat
    volumes: ["./organism/n3/etc:/etc/redlatch", "./organism/n3/data:/var/lib/redlatch"]
  v1:
    <<: *seat
    volumes: ["./organism/v1/etc:/etc/redlatch", "./organism/v1/data:/var/lib/redlatch"]
  v2:
    <<: *seat
    volumes: ["./organism/v2/etc:/etc/redlatch", "./organism/v2/data:/var/lib/redlatch"]
  v3:
    <<: *seat
    volumes: ["./organism/v3/etc:/etc/redlatch", "./organism/v3/data:/var/lib/redlatch"]
  v4:
    <<: *seat
    volumes: ["./organism/v4/etc:/etc/redlatch", "./organism/v4/data:/var/lib/redlatch"]
  sentinel:
    <<: *seat
    # A stop comes before the other seats of this machine. The default is 1024.
    cpu_shares: 10240
    volumes: ["./organism/sentinel/etc:/etc/redlatch", "./organism/sentinel/data:/var/lib/redlatch"]
  actuator:
    <<: *seat
    cpu_shares: 10240
    volumes: ["./organism/actuator/etc:/etc/redlatch", "./organism/actuator/data:/var/lib/redlatch"]
