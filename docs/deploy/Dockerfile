# Image for one node. Build it from the repository root:
#   docker build -t ringhold -f docs/deploy/Dockerfile .
FROM node:22-bookworm-slim AS build
WORKDIR /build
COPY . .
RUN npm ci && npm pack --ignore-scripts && npm install --global --omit=dev ./ringhold-*.tgz

FROM node:22-bookworm-slim
COPY --from=build /usr/local/lib/node_modules/ringhold /usr/local/lib/node_modules/ringhold
RUN ln -s ../lib/node_modules/ringhold/dist/src/cli/main.js /usr/local/bin/ringhold
# Mount point for --data. A new volume inherits this folder's owner, so the node can write to it.
RUN install -d -o node -g node /data
ENV RINGHOLD_LISTEN=0.0.0.0:7400
EXPOSE 7400 6379
USER node
ENTRYPOINT ["ringhold"]
CMD ["node"]
