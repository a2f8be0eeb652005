# One image for every role: `docker build -f deploy/docker/Dockerfile -t flamelake .`
# The page is the same for every machine.
FROM --platform=$BUILDPLATFORM node:26-trixie-slim AS page
WORKDIR /src
COPY scripts/generate/build-web.sh scripts/generate/
COPY web web
RUN scripts/generate/build-web.sh
RUN npm --prefix web run --silent sbom > /web.cdx.json

FROM rust:1.100-trixie AS build
RUN apt-get update && apt-get install -y --no-install-recommends protobuf-compiler libprotobuf-dev python3 && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
COPY --from=page /src/web/dist web/dist
RUN cargo build --release --locked --workspace --bins && cp target/release/flamelake /flamelake
# What it is made of; scanners of images find no crates in a binary.
COPY --from=page /web.cdx.json /web.cdx.json
RUN python3 scripts/release/sbom.py /web.cdx.json > /flamelake.cdx.json
# A volume takes its owner from the folder below it; distroless has no shell to make one.
RUN mkdir /empty

# glibc and certificates, no shell, not root.
FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build --chmod=0755 /flamelake /usr/bin/flamelake
COPY --from=build --chmod=0644 /flamelake.cdx.json /usr/share/doc/flamelake/flamelake.cdx.json
COPY --from=build --chmod=0644 /src/LICENSE /src/THIRD-PARTY-LICENSES.txt /usr/share/doc/flamelake/
COPY --from=build --chown=65532:65532 /empty /data
# By number: kubelet cannot tell of a name that it is not root.
USER 65532:65532
EXPOSE 4040 9095
VOLUME ["/data"]
# The folder and the address are not flags. Any argument would replace flags in CMD, and those in ENTRYPOINT would override the user's file.
# The server's default folder is ./data, which is the volume.
WORKDIR /
ENV FLAMELAKE_LISTEN_ADDRESS=::
ENV FLAMELAKE_URL=http://127.0.0.1:4040
ENTRYPOINT ["/usr/bin/flamelake"]
