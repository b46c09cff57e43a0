FROM node:26-bookworm-slim
WORKDIR /app
COPY package*.json walrus-log-*.tgz ./
RUN npm ci --omit=dev && mkdir /data && chown node /data
COPY . .
USER node
ENV WALRUS_DATA_DIR=/data
