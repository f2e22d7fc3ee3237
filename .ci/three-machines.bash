# Lets .ci/guides run the pages on vsr-kv, whose commands are meant for the first of three machines.
#
# Machine N is the directory N and the address 127.79.0.N+1. The function `vsr-kv` runs the command
# of the page, and does what the text around it tells the reader to do, on all machines. It fails
# unless the cluster works afterwards.

processes=()
# The page's first command that starts a node, with which the nodes also restart.
serve=()
trap stop_nodes EXIT

# on INDEX ARGUMENT...: replaces the shell by vsr-kv, with the arguments adapted to that machine.
on() {
  local host=127.79.0.$(($1 + 1)) line=${*:2}
  line=${line//0\/vsr-kv/$1/vsr-kv}
  line=${line//--index 0/--index $1}
  line=${line//0.0.0.0/$host}
  # shellcheck disable=SC2086 # The line has several arguments.
  exec vsr-kv ${line//tls\/127.79.0.1/tls/$host}
}

stop_nodes() {
  kill -KILL "${processes[@]}"
  wait "${processes[@]}"
  processes=()
} 2>/dev/null

start_node() {
  : >"$1.log"
  on "$@" >>"$1.log" 2>&1 &
  processes[$1]=$!
}

# logs INDEX TEXT: waits for a line in the log of a node.
logs() {
  for _ in {1..600}; do
    [[ $(<"$1.log") == *"$2"* ]] && return
    sleep 0.1
  done
  echo "node $1 has not logged \"$2\":"
  tail ./?.log
  return 1
}

# start_nodes ARGUMENT...: restarts all nodes.
start_nodes() {
  stop_nodes
  for index in 0 1 2; do start_node $index "$@"; done
  for index in 0 1 2; do logs $index "ready: a majority" || return; done
}

vsr-kv() {
  local node=(--directory 0/vsr-kv --index 0 --nodes "$NODES")
  case "$*" in
    format*) (on 0 "$@") && (on 1 "$@") && (on 2 "$@") ;;
    serve*--distrust-disk)
      # A restored cluster has one member so far, and this node needs a majority without itself.
      for index in 1 2; do
        rm -r $index/vsr-kv && (on $index replace "${node[@]}") || return
        start_node $index "${serve[@]}" && logs $index Joined || return
      done
      kill "${processes[0]}" && wait "${processes[0]}"
      start_node 0 "$@" && logs 0 Joined
      ;;
    serve*) serve=("$@") && start_nodes "$@" ;;
    accept-copy*)
      stop_nodes
      mv 0/vsr-kv original && cp -a original 0/vsr-kv && rm -r original
      (on 0 "$@") && start_nodes "${serve[@]}"
      ;;
    replace*)
      stop_nodes
      rm -r 0/vsr-kv && (on 0 "$@") && start_nodes "${serve[@]}" && logs 0 Joined
      ;;
    restore*)
      stop_nodes
      rm -rf 0/vsr-kv && (on 0 "$@") && start_node 0 "${serve[@]}" && logs 0 "ready: a majority"
      ;;
    *) (on 0 "$@") ;;
  esac
}

# With -e, an error of the server is an exit code.
redis-cli() {
  command redis-cli -e -h 127.79.0.1 "$@"
}
