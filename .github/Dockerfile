# What .ci/run needs before it installs the rest: Debian 12, Rust, compilers for C and C++, Go, Node.js 20 and micromamba.
ARG RUST_VERSION
FROM node:20-bookworm-slim AS node
FROM golang:1.26-bookworm AS go
FROM mambaorg/micromamba:2.9.0 AS micromamba

FROM rust:${RUST_VERSION}-bookworm
COPY --from=node /usr/local /usr/local
COPY --from=go /usr/local/go /usr/local/go
COPY --from=micromamba /bin/micromamba /usr/local/bin/micromamba
# The checkout belongs to the user of the runner, so Git would refuse it for root.
RUN rustup component add clippy rustfmt \
    && git config --system safe.directory '*'
# For the ARM packages and the nightly step `arm`.
RUN rustup target add aarch64-unknown-linux-gnu \
    && apt-get update \
    && apt-get install --yes --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
# Incremental state would only fill the disk.
ENV CARGO_INCREMENTAL=0 \
    LANG=C.UTF-8 \
    PATH=/src/target/tools/bin:/usr/local/go/bin:$PATH
WORKDIR /src
