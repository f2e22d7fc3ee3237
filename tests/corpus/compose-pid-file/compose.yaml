services:
  web:
    image: busybox
    restart: always
    ports: ["8080:80"]
    command:
      - sh
      - -c
      - |
        # In a container, the command has the same PID at each start.
        if [ $$BUGS = own-pid ] && test -s /pid && kill -0 $$(cat /pid); then
          echo already running
          exit 1
        fi
        echo $$$$ >/pid; echo ok >index.html
        exec httpd -f
