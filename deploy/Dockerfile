# All three programs: lease-store, fence, reward-ledger. From the root: docker build -f deploy/Dockerfile -t lease-store .
FROM rust:1.95-slim-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --profile production --locked -p lease-store -p fence-client -p reward-ledger

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 7420 --home-dir /data lease-store \
    && install --directory --owner lease-store --mode 0700 /data
COPY --from=build /source/target/production/lease-store /source/target/production/fence /source/target/production/reward-ledger /usr/local/bin/
USER 7420
VOLUME /data
ENV LEASE_STORE_DATA_DIR=/data
EXPOSE 7420 7421 7422
ENTRYPOINT ["lease-store"]
