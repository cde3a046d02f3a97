# The programs, CA certificates, and a small shell for healthchecks and Testcontainers. From the repository's root:
#
#   docker build -f deploy/Dockerfile -t streambus .
#   docker run -d --name streambus -p 127.0.0.1:9092:9092 -p 127.0.0.1:9644:9644 -p 127.0.0.1:9645:9645 \
#     -v streambus:/var/lib/streambus --read-only --cap-drop ALL \
#     --security-opt no-new-privileges --security-opt seccomp=deploy/seccomp.json --ulimit nofile=1048576 --ulimit core=0 --stop-timeout 30 \
#     streambus broker --insecure
#
# The console is at http://127.0.0.1:9645/console/.
# Health and metrics are on port 9644: /healthz, /readyz, /metrics. The image has no HEALTHCHECK, because a long recovery
# is not a failure.
#
# --insecure is needed because a container's listener is not on loopback: publish its ports only to loopback or a private
# network. Otherwise, mount certificates (`streambus tls init ./certs --host NAME`; readable by user 10001) and use TLS:
#
#   docker run … -p 9093:9093 -v ./certs:/certs:ro streambus broker --set listeners=SSL://:9093 --set advertised.listeners=SSL://NAME:9093 \
#     --set tls.cert.file=/certs/server.pem --set tls.key.file=/certs/server.key --set ssl.client.auth=required --set tls.ca.file=/certs/ca.pem \
#     --set super.users=User:CN=admin
#
# Any --user works. Docker's default seccomp profile blocks io_uring; the broker then falls back to system calls.
FROM --platform=$BUILDPLATFORM golang:1.27-bookworm AS build
ARG TARGETARCH
WORKDIR /shell
RUN dpkg --add-architecture $TARGETARCH && apt-get update \
 && apt-get download busybox-static:$TARGETARCH bash-static:$TARGETARCH && for p in *.deb; do dpkg -x $p .; done
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -tags iouring -ldflags "-checklinkname=0 -s -w" -o /out/usr/bin/ ./broker/cmd/streambus ./loadscript/cmd/loadscript \
 && sh deploy/image/assemble.sh /out /shell/bin/busybox /shell/bin/bash-static \
 && mkdir -p /out/usr/share/doc/streambus \
 && cp LICENSE /out/usr/share/doc/streambus/copyright && sh deploy/licences.sh > /out/usr/share/doc/streambus/LICENCES \
 && cp -r /shell/usr/share/doc/* /out/usr/share/doc/ \
 && cp -r --parents /etc/ssl/certs/ca-certificates.crt /usr/share/common-licenses/GPL-2 /usr/share/common-licenses/GPL-3 /out/

FROM scratch
COPY --from=build /out/ /
USER 10001:10001
ENV STREAMBUS_IN_IMAGE=true STREAMBUS_LOG_DIRS=/var/lib/streambus
VOLUME /var/lib/streambus
EXPOSE 9092 9644 9645
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/entrypoint"]
CMD ["broker"]
