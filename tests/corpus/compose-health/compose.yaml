services:
  db: {image: busybox, init: true, ports: ["8080:80"], command: httpd -f}
  worker:
    image: busybox
    init: true
    depends_on: [db]
    healthcheck: {test: test -e /ok, interval: 2s}
    command:
      - sh
      - -c
      - |
        while true; do
          until nc -w 1 db 80 </dev/null; do sleep 1; done
          touch /ok
          while nc -w 1 db 80 </dev/null; do sleep 2; done
          rm /ok
          [ $$BUGS = gives-up ] && echo gave up && exec sleep 99999
        done
