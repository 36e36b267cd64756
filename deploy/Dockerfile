# The node and nothing else. From the root of the checkout: docker build --file deploy/Dockerfile --tag watershed:0.1.0 .
FROM rust:1.95-slim-trixie AS build
# The allocator is built by make.
RUN apt-get update && apt-get install --yes --no-install-recommends make && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# The caches outlive the build, so a second one compiles only what changed; the binary must leave them.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --profile dist --locked --package watershed-cli --bin watershed \
    && install -D target/dist/watershed /out/watershed

# The same Debian as above: the binary is linked to its C library.
FROM debian:trixie-slim
COPY --from=build /out/watershed /usr/local/bin/watershed
# What object storage is trusted by.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
# Kubernetes mounts its own settings over these. A file and not ENV, which would win over that file.
COPY deploy/package/container.toml /etc/watershed/watershed.toml
# A number, so that runAsNonRoot can be checked; the folder is his, so that a new volume is too.
RUN install -d -o 65532 -g 65532 /var/lib/watershed
USER 65532:65532
VOLUME /var/lib/watershed
EXPOSE 4317 4318 4319
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/watershed"]
CMD ["serve", "--config", "/etc/watershed/watershed.toml"]
