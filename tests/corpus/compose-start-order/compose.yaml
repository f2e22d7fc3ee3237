services:
  db:
    image: busybox
    init: true
    expose: [80]
    command: sh -c 'sleep 5; echo ok >index.html; exec httpd -f'
  web:
    image: busybox
    init: true
    depends_on: [db]
    ports: ["8080:80"]
    command:
      - sh
      - -c
      - |
        until test -s index.html || nc db 80 </dev/null; do
          [ $$BUGS = no-wait ] && exit 1
          sleep 1
        done
        echo ok >index.html
        exec httpd -f
