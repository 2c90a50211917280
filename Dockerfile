# syntax=docker/dockerfile:1
#
# The image of a node. Build it with BuildKit or Podman: docker build -t remex . See docs/how-to/deploy/docker.md.
# With --target etcd, the image takes the place of etcd's, for example under kubeadm. See docs/how-to/move-kubeadm-from-etcd.md.
#
# The base image contains the C libraries that the program needs, and the package ca-certificates for
# backups to S3, but no shell. All stages use the same Debian release, so that the C library of the base
# image is new enough.

ARG RUST_VERSION=1.95
ARG DEBIAN_RELEASE=trixie

FROM docker.io/library/rust:${RUST_VERSION}-${DEBIAN_RELEASE} AS build
WORKDIR /src
COPY Cargo.toml Cargo.lock ./
COPY crates crates
COPY patches patches
COPY dev dev
# The commit that `remex --version` prints: --build-arg REVISION=$(git rev-parse HEAD)
ARG REVISION=unknown
# The cache mounts let the next build compile only changed crates. Without debug information, the program
# is a quarter of the size.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    REMEX_COMMIT=${REVISION} cargo build --locked --release --package remex-cli \
    && install --directory --mode 0755 /image/usr/local/bin \
    && strip --strip-debug -o /image/usr/local/bin/remex target/release/remex \
    && ln --symbolic remex /image/usr/local/bin/etcd \
    && install --directory --mode 0700 /image/var/lib/remex

FROM gcr.io/distroless/cc-debian13:nonroot AS base
ARG VERSION=0.7.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Remex" \
      org.opencontainers.image.description="Highly available key/value store" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

# Under the name etcd, the program is `remex as etcd`. This image has no REMEX_* variable, so that the options
# of etcd decide everything.
FROM base AS etcd
# COPY keeps a link only inside a directory.
COPY --from=build /image/usr/local/bin /usr/local/bin
EXPOSE 2379 2380
WORKDIR /var/lib/etcd
# The manifest of kubeadm names no user, and only root can read its private keys and etcd's data.
# hadolint ignore=DL3002
USER 0:0
CMD ["/usr/local/bin/etcd"]

# The last stage is the default.
FROM base AS remex
COPY --from=build /image/usr/local/bin/remex /usr/local/bin/remex
# A new volume gets the owner of this directory, so that the node can write without being root.
COPY --from=build --chown=65532:65532 /image/var/lib/remex /var/lib/remex

# Every setting of a node has an environment variable. See docs/reference/cli.md.
ENV REMEX_DATA_DIR=/var/lib/remex \
    REMEX_LISTEN=0.0.0.0:7480 \
    REMEX_PEER_LISTEN=0.0.0.0:7481
# Port 7480 is for clients, port 7481 for the other nodes.
EXPOSE 7480 7481
VOLUME ["/var/lib/remex"]
WORKDIR /var/lib/remex
# Kubernetes needs the number to check that the user is not root.
USER 65532:65532
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 \
    CMD ["/usr/local/bin/remex", "health"]
ENTRYPOINT ["/usr/local/bin/remex"]
CMD ["serve"]
