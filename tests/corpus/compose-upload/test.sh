send() { curl -fs -m 3 --retry 60 --retry-delay 2 --retry-all-errors "$@"; }
until [ "$(send -X POST 'localhost:8080/cgi-bin/upload?hello')" = saved ]; do sleep 1; done
sleep 0.1
test "$(send localhost:8080/note)" = hello
