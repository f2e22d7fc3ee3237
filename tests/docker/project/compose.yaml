# The containers that probes.py examines. Those with a published port 9000 run agent.py.
name: protosim-conformance

x-agent: &agent
  image: ${IMAGE}
  stop_grace_period: 3s
x-small: &small
  image: ${IMAGE}
  init: true
  command: httpd -f

services:
  plain:
    <<: *agent
    ports: ["127.0.0.1:19000:9000"]
    volumes: ["seed:/seed", "./bind:/bind", "shared:/shared", "./missing:/missing"]
    extra_hosts: ["host.docker.internal:host-gateway"]
    configs: [{ source: script, target: /script.sh, mode: 0755, uid: "999" }]
  limited:
    <<: *agent
    ports: ["127.0.0.1:19001:9000", "127.0.0.1:19100:9100", "127.0.0.1:19101:9101/udp"]
    tmpfs: ["/small:size=1m"]
    volumes: ["shared:/shared", "own:/own"]
    restart: always
    mem_limit: 48m
    pids_limit: 20
    ulimits: { nofile: { soft: 100, hard: 200 } }
    healthcheck: { test: "echo >>/checks; test ! -e /sick", interval: 3s, retries: 2 }
  unprivileged:
    <<: *agent
    ports: ["127.0.0.1:19002:9000"]
    user: "999"
    read_only: true
    tty: true
    init: true
    networks: [default, back]
  supervisord:
    <<: *agent
    ports: ["127.0.0.1:19003:9000"]
    command: supervisord -c /supervisord.conf
    configs: [supervisord.conf]
  s6: { <<: *agent, ports: ["127.0.0.1:19004:9000"], command: s6-svscan /services }
  tini: { <<: *agent, ports: ["127.0.0.1:19005:9000"], command: tini -- dumb-init python3 /agent.py }
  tuned:
    <<: *agent
    ports: ["127.0.0.1:19006:9000"]
    container_name: protosim-conformance-custom
    hostname: box
    domainname: example.test
    links: ["a:linked"]
    extra_hosts: ["fixed.test:192.0.2.7"]
    dns_search: [search.test]
    dns_opt: ["attempts:1"]
    user: "999:998"
    group_add: ["77"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    working_dir: /new/directory
    shm_size: 1m
    oom_score_adj: 300
    stdin_open: true
    secrets: [token]
    volumes_from: ["limited:ro"]
    volumes: [{ type: volume, target: /seed, volume: { nocopy: true } }]
    tmpfs: ["/private:mode=700,uid=999"]
    environment: { GREETING: hello }
    healthcheck:
      test: echo $$(id -u) $$GREETING $$PWD $$PPID >/tmp/new; mv /tmp/new /tmp/check
      interval: 10s

  a: { <<: *small, command: "sh -c 'echo a >index.html; exec httpd -f'" }
  b:
    <<: *small
    command: sh -c 'echo b >index.html; exec httpd -f'
    networks: { default: { aliases: [common] }, back: { aliases: [only-back] } }
  hidden: { <<: *small, networks: [back] }
  replica: { <<: *small, scale: 2, networks: { default: { aliases: [common] } } }
  deaf: { image: "${IMAGE}", command: "sh -c 'httpd -f; true'", stop_grace_period: 4s }
  nginx:
    <<: *agent
    command: nginx -e stderr -c /nginx.conf
    configs: [nginx.conf]
    ports: ["19080:80"]
    depends_on: [a]

  # These report through the shared volume.
  crashing: &reporter
    <<: *small
    volumes: ["shared:/shared"]
    restart: always
    command: >
      sh -c 'until test -e /shared/crash; do sleep 3; done; cat /proc/uptime >>/shared/starts;
      test $$(wc -l </shared/starts) = 9 && exec sleep 9999; exit 1'
  retried:
    <<: *reporter
    restart: on-failure
    command: sh -c 'echo >>/shared/attempts; test $$(wc -l </shared/attempts) -ge 2'
  trapping:
    <<: *reporter
    stop_signal: SIGUSR1
    command: sh -c 'trap "echo USR1 >/shared/signal; exit" USR1; sleep 9999 & wait'
  slow: { <<: *small, expose: [80], command: "sh -c 'sleep 18; exec httpd -f'" }
  eager:
    <<: *reporter
    depends_on: [slow]
    command: sh -c 'nc slow 80 </dev/null; echo $$? >/shared/eager; exec sleep 9999'
  sealed:
    <<: *reporter
    networks: [internal]
    command: sh -c 'ip route | grep -c default >/shared/routes; exec sleep 9999'

networks: { back: , internal: { internal: true } }
volumes: { seed: , shared: , own: }
secrets: { token: { file: bind/token } }
configs:
  script: { content: "#!/bin/sh\necho ran\n" }
  nginx.conf:
    content: |
      daemon off; user root; events {}
      http { access_log off; server { location / { proxy_pass http://a; } } }
  supervisord.conf:
    content: |
      [supervisord]
      nodaemon=true
      logfile=/dev/null
      logfile_maxbytes=0
      [unix_http_server]
      file=/run/supervisor.sock
      [program:agent]
      command=python3 /agent.py
      stdout_logfile=/dev/stdout
      stdout_logfile_maxbytes=0
