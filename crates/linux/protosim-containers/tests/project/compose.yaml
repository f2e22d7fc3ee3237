name: ${NAME:-Unused}
include: [parts/included.yaml]

x-common: &common
  image: app:${TAG-latest}
  restart: on-failure:3
  environment: &environment
    SHARED: "1"

services:
  values:
    <<: *common
    env_file: [values.env, { path: missing.env, required: false }]
    environment:
      <<: *environment
      VERSION: 1.10
      OCTAL: 0755
      DATE_LIKE: 01-02
      FLAG: True
      WORD: yes
      TAG:
      UNSET:
      NESTED: ${UNSET:-${EMPTY:-${TAG}}}-${EMPTY-no}-${TAG:+set}-$TAG.$$TAG-$ 5
      JSON: '${UNSET:-{"a": 1}}'
      PROJECT: ${COMPOSE_PROJECT_NAME}
    command: |
      sh -c 'echo $$HOME' "a \"b\" \c" d\ e "" #f 2>&1 && dropped
    entrypoint: ""
    healthcheck: { test: exit 0, interval: 1m30s, timeout: 1.5s, retries: 2 }
    ulimits: { nofile: { soft: 10, hard: 20 }, memlock: -1 }

  forms:
    extends: { file: parts/base.yaml, service: base }
    build: { args: [TAG, UNSET, A=b] }
    environment: [OWN=a=b, REPLACED=new]
    ports: [80, "8080:81", "127.0.0.1:9000-9001:90-91/udp", "[::1]:7000-7005:70", "127.0.0.1::60"]
    expose: [
      5000-5001
    ]
    volumes: [/anonymous, "data:/data/:ro,nocopy", "../up:/up", ".:/replaced"]
    tmpfs: /run:size=1m
    secrets: [token, { source: token, target: other }]
    configs: [settings]
    depends_on: [values]
    links: ["included:alias"]
    extra_hosts: ["gateway:host-gateway", "fixed=10.0.0.9"]
    networks: [back]

  overridden:
    <<: *common
    command: [old, words]
    ports: ["1:1"]
    expose: [2]
    cap_add: [NET_ADMIN]
    pid: host
    volumes_from: ["forms:ro"]
    depends_on:
      values: { condition: service_healthy }
    deploy: { replicas: 2 }

  active: { image: a, profiles: [chosen] }
  inactive: { image: a, profiles: [other], pid: host }

networks: { back: }
volumes: { data: }
secrets: { token: { file: values.env } }
configs: { settings: { content: "tag=${TAG}" } }
