# The images of `cargo xtask image`, built with a container engine instead:
#   docker build -f deploy/image/Dockerfile --target production -t oxkeeper:VERSION .
#   docker build -f deploy/image/Dockerfile --target compose -t oxkeeper:VERSION-compose .
#   docker build -f deploy/image/Dockerfile --target tutorial -t oxkeeper:tutorial .
#   docker build -f deploy/image/Dockerfile --target operator -t oxkeeper-operator:VERSION .
# Files, links, users and modes come from the table `contents`, which the chore reads as well; a test keeps the rest
# of this file in step with it.
ARG DEBIAN=bookworm
ARG RUST=1.100

FROM rust:${RUST}-${DEBIAN} AS build
WORKDIR /oxkeeper
COPY . .
# Static, so that the binary runs in an image that holds nothing else.
RUN target="$(rustc -vV | sed -n 's/^host: //p')" && \
    RUSTFLAGS="-C target-feature=+crt-static" CARGO_PROFILE_DIST_STRIP=debuginfo \
    cargo build --profile dist --locked -p oxkeeper --target "$target" && \
    install -D "target/$target/dist/oxkeeper" /out/oxkeeper
RUN SOURCE_DATE_EPOCH=0 cargo xtask dist notices --out /notices && \
    cp /notices/*.licenses.txt /out/THIRD-PARTY-LICENSES.txt && \
    cp /notices/*.cdx.json /out/sbom.cdx.json && \
    awk 1 /usr/share/ca-certificates/mozilla/*.crt > /out/ca-certificates.crt && \
    cp /usr/share/doc/ca-certificates/copyright /out/ca-certificates.copyright
RUN sh deploy/image/apply.sh production /out/oxkeeper /rootfs

FROM scratch AS production
COPY --from=build /rootfs/ /
ENV PATH=/usr/local/bin:/usr/bin:/usr/sbin
USER 1000:1000
VOLUME /data
VOLUME /datalog
VOLUME /logs
EXPOSE 2181 2888 3888
CMD ["oxkeeper", "start"]

FROM rust:${RUST}-${DEBIAN} AS build-operator
WORKDIR /oxkeeper
COPY . .
RUN CARGO_PROFILE_DIST_STRIP=debuginfo \
    cargo rustc --profile dist --locked -p oxkeeper-operator --bin oxkeeper-operator -- -C target-feature=+crt-static && \
    install -D target/dist/oxkeeper-operator /out/oxkeeper-operator
RUN SOURCE_DATE_EPOCH=0 cargo xtask dist operator-notices --out /notices && \
    cp /notices/*.licenses.txt /out/THIRD-PARTY-LICENSES.txt && \
    cp /notices/*.cdx.json /out/sbom.cdx.json
RUN sh deploy/image/apply.sh operator /out/oxkeeper-operator /rootfs

FROM scratch AS operator
COPY --from=build-operator /rootfs/ /
ENV PATH=/usr/bin
USER 1000:1000
EXPOSE 8080
CMD ["oxkeeper-operator", "run"]

FROM debian:${DEBIAN}-slim AS compose
RUN apt-get update && \
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        base-files bash coreutils curl dash findutils gosu grep hostname mawk netcat-openbsd procps sed wget && \
    rm -rf /var/lib/apt/lists/*
RUN --mount=type=bind,target=/oxkeeper --mount=type=bind,from=build,source=/out,target=/out \
    sh /oxkeeper/deploy/image/apply.sh compose /out/oxkeeper / && \
    dpkg-query -W -f '${Package} ${Version}\n' >/usr/share/oxkeeper/packages.txt
ENV PATH=/usr/local/bin:/usr/bin:/usr/sbin
USER 0:0
VOLUME /data
VOLUME /datalog
VOLUME /logs
VOLUME /var/lib/zookeeper/data
VOLUME /var/lib/zookeeper/log
EXPOSE 2181 2888 3888
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["oxkeeper", "start"]

FROM debian:${DEBIAN}-slim AS tutorial
RUN apt-get update && \
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        base-files bash coreutils dash grep hostname mawk netcat-openbsd procps && \
    rm -rf /var/lib/apt/lists/*
RUN --mount=type=bind,target=/oxkeeper --mount=type=bind,from=build,source=/out,target=/out \
    sh /oxkeeper/deploy/image/apply.sh tutorial /out/oxkeeper / && \
    dpkg-query -W -f '${Package} ${Version}\n' >/usr/share/oxkeeper/packages.txt
ENV PATH=/usr/local/bin:/usr/bin:/usr/sbin
ENV OXKEEPER_CLI_COMPAT=3.4
ENV OXKEEPER_LOG_COMPAT=3.4
ENV OXKEEPER_LINGER_MS=3000
USER 1000:1000
VOLUME /var/lib/zookeeper
EXPOSE 2181 2888 3888
CMD ["oxkeeper", "server", "/opt/zookeeper/conf/zoo.cfg"]
