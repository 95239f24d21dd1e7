# SPDX-License-Identifier: Apache-2.0
# The part of tools/quickstart that creates a kind cluster and shows a failover. tools/quickstart sources this file, and
# provides the functions and variables that it uses. quickstart.linux.test.ts runs it against stand-ins for kind and the
# container engine.
# shellcheck shell=sh disable=SC2034,SC2154

run_on_kind() {
  require kind 'install it (https://kind.sigs.k8s.io), or pass --registry and --addresses to use your own cluster'
  check_tools
  [ "$engine" != buildah ] || refuse 'kind needs docker or podman, because buildah cannot run its nodes'

  export KIND_EXPERIMENTAL_PROVIDER="$engine"
  if [ "$engine" = podman ]; then kind_environment='KIND_EXPERIMENTAL_PROVIDER=podman '; fi

  context=kind-$TEST registry=localhost confirmed=yes client=$TEST-client stopped=''
  work=$(mktemp -d)
  trap clean_up EXIT
  trap 'exit 130' HUP INT TERM

  create_kind_cluster
  choose_addresses
  inspect_cluster
  check_existing_installation
  confirm

  build_images --load
  for name in controller speaker; do
    "$engine" save -o "$work/$name.tar" "$registry/metallb-ts/$name:$tag"
    kind load image-archive "$work/$name.tar" --name "$TEST"
  done

  uptime=$("$engine" exec "$TEST-control-plane" cat /proc/uptime) || fail "cannot read the uptime of $TEST-control-plane"
  install_release
  wait_after_boot "${uptime%%.*}"

  # The Pod has to survive the failover. It runs on the control plane, which is excluded from announcing addresses.
  create_test_service "kubernetes.io/hostname: $TEST-control-plane"
  show_failover
  status=0
}

clean_up() {
  "$engine" rm --force "$client" >/dev/null 2>&1 || true
  if [ -n "$stopped" ]; then "$engine" start "$stopped" >/dev/null || true; fi
  rm -rf "$work"
}

create_kind_cluster() {
  step "Preparing the kind cluster $TEST"
  if kind get clusters | grep -Fqx "$TEST"; then
    kind export kubeconfig --name "$TEST"
  else
    kind create cluster --name "$TEST" --config - <<END || fail 'kind could not create the cluster'
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes: [{role: control-plane}, {role: worker}, {role: worker}]
END
  fi

  run_kubectl wait --for=condition=Ready nodes --all --timeout="${timeout}s" ||
    fail "the nodes did not become Ready within $timeout s" "To start over: ${kind_environment}kind delete cluster --name $TEST"
}

# Takes eleven addresses from the end of kind's network, because the engine assigns addresses from its start.
choose_addresses() {
  network=$("$engine" inspect --format '{{with index .NetworkSettings.Networks "kind"}}{{.IPAddress}}/{{.IPPrefixLen}}{{end}}' \
    "$TEST-control-plane")
  addresses=$(echo "$network" | awk -F '[./]' 'NF == 5 && $5 >= 8 && $5 <= 24 {
    size = 2 ^ (24 - $5)
    last = int(($1 * 65536 + $2 * 256 + $3) / size) * size + size - 1
    prefix = sprintf("%d.%d.%d", int(last / 65536), int(last / 256) % 256, last % 256)
    print prefix ".240-" prefix ".250"
  }')
  [ -n "$addresses" ] || fail "the control plane has the address '$network'; expected an IPv4 network of at least 256 addresses"
}

# wait_after_boot UPTIME_SECONDS: kind's nodes have the uptime of this machine. In its first five minutes, a new speaker
# lets the others announce for 30 s. The address could then be on the control plane, or move during the failover.
wait_after_boot() {
  if [ "$1" -ge 300 ]; then return; fi

  echo 'This machine has just booted, so the speakers take their addresses only after 30 s. Waiting for that.'
  sleep 35
}

has_client_succeeded() { "$engine" logs "$client" 2>&1 | grep -q ' answers$'; }

# The client is a container in kind's network, because Docker Desktop does not route from the host to containers.
show_failover() {
  step "Requesting $url from a container in kind's network"
  "$engine" rm --force "$client" >/dev/null 2>&1 || true
  "$engine" run --detach --name "$client" --network kind --entrypoint "$NODE" "$registry/metallb-ts/controller:$tag" \
    --eval "$(cat "$root/tools/quickstart-client.cjs")" "$url" "$greeting" watch >/dev/null

  retry $((timeout < 30 ? timeout : 30)) has_client_succeeded ||
    { "$engine" logs "$client" >&2; fail_in_cluster "$TEST" "the Service does not answer the client container at $url"; }
  echo "The Service answers at $url. Observed from the container $client."

  read_announcer "$TEST-control-plane" || fail_in_cluster "$NAMESPACE" "no worker announces $address, so none can be stopped"
  step "Powering off $announcer, which announces $address"
  stopped=$announcer
  "$engine" kill "$stopped" >/dev/null
  # On SIGTERM, the client waits for one more reply, and prints the longest time without one.
  "$engine" stop -t 60 "$client" >/dev/null
  "$engine" logs "$client"
  [ "$("$engine" wait "$client")" = 0 ] || fail_in_cluster "$NAMESPACE" "the Service did not answer after $stopped was powered off"
  retry "$timeout" read_announcer "$stopped" || fail_in_cluster "$NAMESPACE" "no other node reports that it announces $address"
  echo "The address failed over from $stopped to $announcer. Starting $stopped again."
  "$engine" start "$stopped" >/dev/null
  stopped=''
}
