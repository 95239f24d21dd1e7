# SPDX-License-Identifier: Apache-2.0
# Defines the container images for linux/amd64 and linux/arm64. The targets are controller, speaker,
# controller-debug and speaker-debug. tools/build/container-build builds them all; see docs/guides/build-images.md.
#
# Every RUN instruction runs on the build platform and cross-compiles, so the host needs no binfmt_misc handler. The
# stages that change least often come first. The syntax is limited to what buildah 1.28 (Debian 12) understands.

# Must be Debian 12. It supplies the libraries and the apt sources; the images themselves start from scratch.
ARG BASE_IMAGE=docker.io/library/debian:12-slim

FROM --platform=$BUILDPLATFORM $BASE_IMAGE AS toolchain
RUN apt-get update \
  && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    binutils ca-certificates libatomic1 libc6-dev npm
WORKDIR /src

# The tools for cross-compiling, the npm packages, the pinned Node with its shared libraries, and the compiler.
FROM toolchain AS dependencies
ARG TARGETARCH
ENV IMAGE_ARCH=$TARGETARCH
COPY deploy/image/build-step /usr/local/bin/
RUN build-step cross-tools
COPY package.json package-lock.json .npmrc ./
RUN build-step npm-packages
# A new value downloads Debian's libraries and the compiler again, with their updates. `make release` passes the date.
ARG LIBRARIES_DATE=
RUN build-step system-layer
# GCC 16 comes from a newer suite of the same Debian mirror, and compiles against the C library of Debian 12.
COPY tools/third-party/build-go.sh tools/third-party/debian.sh tools/third-party/retry tools/third-party/unpack-gcc \
  tools/third-party/
RUN build-step compiler

FROM dependencies AS debug-tools
COPY deploy/image/tcpdump-shim.c deploy/image/
RUN build-step debug-layer

# The C programs: the launcher, the native addon and the nftables agent.
FROM dependencies AS native
COPY src/os/native src/os/native
COPY src/nftables-agent/native src/nftables-agent/native
COPY tools/build/build-native tools/build/
COPY deploy/image/launcher.c LICENSE ./
RUN build-step native-programs

FROM native AS bundle
COPY . .
# The commit that `metallb version` reports. It comes last, so that a new commit repeats only the next step.
ARG METALLB_COMMIT=
RUN build-step metallb-layer

# The stages below begin with COPY, because buildah 1.28 would share any other first instruction between architectures.
# tools/build/container-build adds the OCI labels from package.json.

# Node and its libraries are a layer of their own, so most upgrades download only the second, small layer.
FROM scratch AS runtime
COPY --from=dependencies /layers/system /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
COPY --from=bundle /layers/metallb /

# Each image has its own entry point, so that `args` work without a `command`, as in MetalLB.
FROM runtime AS controller
USER 65534:65534
ENTRYPOINT ["/controller"]

# The speaker runs as root, because Kubernetes gives capabilities to no other user. The chart limits it to NET_RAW.
FROM runtime AS speaker
ENTRYPOINT ["/speaker"]

FROM controller AS controller-debug
COPY --from=debug-tools /layers/debug /

FROM speaker AS speaker-debug
COPY --from=debug-tools /layers/debug /

# Without --target, the last stage is built, and that should not be an image with a shell.
FROM controller
