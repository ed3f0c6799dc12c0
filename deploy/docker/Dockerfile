# One static binary and the certificates of public authorities. Build from the root of the repository, after `GOOS=linux make build`:
#   docker build -f deploy/docker/Dockerfile -t clawd -t clawd:0.11.0 .
FROM debian:12-slim AS roots
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && install -d -o 65532 -g 65532 -m 0750 /data
# The binary has the umask of whoever built it, and Docker's classic builder cannot set a mode while it copies.
COPY bin/clawd /clawd
RUN chmod 0755 /clawd

FROM scratch
COPY --from=roots /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=roots --chown=65532:65532 /data /data
COPY --from=roots /clawd /clawd
USER 65532:65532
ENV CLAWD_DATA_DIR=/data PATH=/
VOLUME /data
EXPOSE 8080 8081 7946/tcp 7946/udp
HEALTHCHECK --interval=10s --timeout=3s --start-period=30s --retries=3 CMD ["/clawd", "healthcheck"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/clawd"]
CMD ["serve"]
