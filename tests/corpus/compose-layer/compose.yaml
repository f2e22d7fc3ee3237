services:
  web:
    image: busybox
    init: true
    restart: always
    ports: ["8080:80"]
    volumes: ["data:/data"]
    command:
      - sh
      - -c
      - |
        state=/data
        [ $$BUGS = outside-volume ] && state=/srv
        mkdir -p $$state; cd $$state
        test -s id || cat /proc/sys/kernel/random/uuid >id
        sync
        exec httpd -f
volumes:
  data:
