# All three programs: lease-store, fence, reward-ledger. From the root: docker build -f deploy/Dockerfile -t lease-store:0.10.0 .
FROM rust:1.95-slim-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --profile production --locked -p lease-store -p fence-client -p reward-ledger \
    && mkdir /programs /licenses \
    && install --strip target/production/lease-store target/production/fence target/production/reward-ledger /programs \
    && cp LICENSE-APACHE LICENSE-MIT /licenses \
    && deploy/packaging/licenses "$(rustc --print host-tuple)" >/licenses/THIRD-PARTY-LICENSES

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 7420 --home-dir /data lease-store \
    && install --directory --owner lease-store --mode 0700 /data
COPY --from=build /programs /usr/local/bin
COPY --from=build /licenses /usr/share/doc/lease-store
USER 7420
VOLUME /data
ENV LEASE_STORE_DEFAULT_DATA_DIR=/data
# Clients, admin API, peers, and the ledger. Both services listen on loopback until they are given another address.
EXPOSE 7420 7421 7422 7430
ENTRYPOINT ["lease-store"]
