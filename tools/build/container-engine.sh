# SPDX-License-Identifier: Apache-2.0
# Shared by the scripts that build container images. Finds the container engine, and runs it.

store=${METALLB_BUILDAH_STORE:-${METALLB_TEST_CACHE:-${XDG_CACHE_HOME:-${HOME:-}/.cache}/metallb-ts}/buildah}

fail() {
  echo "${0##*/}: $*" >&2
  exit 1
}

# Prints CONTAINER_ENGINE, or else the first engine that works. A Docker client without a running daemon does not count.
find_engine() {
  case ${CONTAINER_ENGINE:-} in
    '') ;;
    docker | podman | buildah)
      command -v "$CONTAINER_ENGINE" >/dev/null || fail "CONTAINER_ENGINE is $CONTAINER_ENGINE, which is not installed"
      echo "$CONTAINER_ENGINE"
      return
      ;;
    *) fail "CONTAINER_ENGINE is '$CONTAINER_ENGINE'; expected docker, podman or buildah" ;;
  esac

  if docker version >/dev/null 2>&1; then
    # The package podman-docker installs podman under this name.
    if docker --version 2>/dev/null | grep -qi podman; then echo podman; else echo docker; fi
  elif podman version >/dev/null 2>&1; then
    echo podman
  elif command -v buildah >/dev/null; then
    echo buildah
  else
    fail 'found no container engine; start Docker or the podman machine, or install docker, podman or buildah'
  fi
}

# If the images cannot be pushed to REGISTRY/metallb-ts/NAME, prints the reason and fails. The host needs a dot or a
# port. Without one, the nodes and Docker would read the name as a Docker Hub name, and other engines would not.
check_registry() { # REGISTRY
  if ! printf '%s\n' "$1" | LC_ALL=C grep -Eqx '[a-z0-9-]+((\.[a-z0-9-]+)+(:[0-9]+)?|:[0-9]+)(/[a-z0-9][a-z0-9._-]*)*'; then
    echo "is '$1'; expected HOST[:PORT][/PATH] in lower case and without https://, such as registry.example.org/team"
    return 1
  fi
  case $1/ in
    docker.io/* | index.docker.io/* | registry-1.docker.io/*)
      echo "is '$1', but Docker Hub does not allow nested names such as ACCOUNT/metallb-ts/speaker; use another registry"
      return 1
      ;;
  esac
}

# Runs the engine that $engine names. buildah gets an image store of its own, which can be pruned without deleting the
# user's images. Its chroot isolation needs neither a container runtime nor a container network.
run_engine() {
  if [ "$engine" != buildah ]; then
    "$engine" "$@"
    return
  fi
  BUILDAH_ISOLATION=${BUILDAH_ISOLATION:-chroot} buildah --root "$store/store" --runroot "$store/run" "$@" 9>&-
}

# Waits until no other checkout uses buildah's store, and removes the containers of interrupted builds. The lock lasts
# until the script exits or calls this function again.
lock_engine() {
  if [ "$engine" != buildah ]; then return; fi

  mkdir -p "$store"
  exec 9>"$store/lock"
  if ! flock -n 9; then
    echo "${0##*/}: waiting for another image build to finish" >&2
    flock 9
  fi

  run_engine rm --all >/dev/null 2>&1 || true # An interrupted buildah may still be removing them.
}
