# From the repository's root: docker build -f deploy/Dockerfile -t walrus .

FROM node:26-bookworm-slim AS build
WORKDIR /source
COPY . .
RUN npm pack --pack-destination /tmp

FROM node:26-bookworm-slim
WORKDIR /app
COPY --from=build /tmp/walrus-log-*.tgz /tmp/
RUN npm install --omit=dev /tmp/walrus-log-*.tgz \
  && rm -rf /tmp/walrus-log-*.tgz /root/.npm \
  && mkdir /data /etc/walrus \
  && chown node /data /etc/walrus
USER node
VOLUME /data
ENV PATH=/app/node_modules/.bin:$PATH
# Mount the cluster's secret here; a node does not start without it. Commands in the container use it too.
ENV WALRUS_SECRET_FILE=/etc/walrus/secret
# Ports for clients, for other nodes, and for health and metrics.
EXPOSE 8080 6000 9100
# Exec form, so that SIGTERM reaches the node and not a shell.
ENTRYPOINT ["walrus"]
CMD ["--help"]
