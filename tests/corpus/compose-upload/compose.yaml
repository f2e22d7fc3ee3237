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
        mkdir -p $$state/cgi-bin; cd $$state
        cat >cgi-bin/upload <<'END'
        #!/bin/sh
        echo $$QUERY_STRING >../new && sync && mv ../new ../note && sync || exit
        printf 'Content-Length: 6\r\n\r\nsaved\n'
        END
        chmod +x cgi-bin/upload
        exec httpd -f
volumes:
  data:
