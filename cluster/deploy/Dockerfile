# The image of a Ringhold node. Build it from the repository root:
#   docker build -t ringhold -f cluster/deploy/Dockerfile .
FROM node:26-slim AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
# The second `npm ci` leaves only the runtime dependencies, in the versions of the lockfile.
RUN npm run build && npm ci --omit=dev --ignore-scripts

FROM node:26-slim
COPY --from=build /build/package.json /build/LICENSE /opt/ringhold/
COPY --from=build /build/node_modules /opt/ringhold/node_modules
COPY --from=build /build/dist /opt/ringhold/dist
# /data is the mount point for snapshots. A new volume inherits its owner, so the node can write to it.
RUN chmod +x /opt/ringhold/dist/src/cli/main.js \
  && ln -s /opt/ringhold/dist/src/cli/main.js /usr/local/bin/ringhold \
  && install -d -o 1000 -g 1000 /data
ENV RINGHOLD_LISTEN=0.0.0.0:7400
EXPOSE 7400 6379
# The user `node`, by number: Kubernetes can verify runAsNonRoot only for a numeric user.
USER 1000:1000
ENTRYPOINT ["ringhold"]
CMD ["node"]
