# From the repository root: docker build -f deploy/Dockerfile -t eastguard:local .
FROM node:26-slim AS build
WORKDIR /opt/eastguard
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY . .
# The AWS SDK, for s3:// object stores, becomes a dependency so that pruning keeps it.
RUN npm run build \
  && npm pkg set "dependencies.@aws-sdk/client-s3=$(node -p "require('@aws-sdk/client-s3/package.json').version")" \
  && npm pkg delete devDependencies.@aws-sdk/client-s3 peerDependencies peerDependenciesMeta \
  && npm prune --omit=dev --ignore-scripts && mkdir shipped && mv build/bin build/lib build/console shipped

FROM node:26-slim
WORKDIR /opt/eastguard
COPY --from=build /opt/eastguard/package.json /opt/eastguard/LICENSE ./
COPY --from=build /opt/eastguard/node_modules node_modules
COPY --from=build /opt/eastguard/shipped build
RUN chmod +x build/bin/*.js \
  && ln -s /opt/eastguard/build/bin/eastguard.js /usr/local/bin/eastguard \
  && ln -s /opt/eastguard/build/bin/eg-cli.js /usr/local/bin/eg-cli \
  && install -d -o 1000 -g 1000 /var/lib/eastguard
USER 1000:1000
WORKDIR /var/lib/eastguard
VOLUME /var/lib/eastguard
# A broker that other machines can reach starts only once EASTGUARD_AUTH is set, to required or off.
ENV EASTGUARD_HOST=0.0.0.0
ENV EASTGUARD_DATA_DIR=/var/lib/eastguard/data
EXPOSE 2921 2922 2922/udp 2923 2924
HEALTHCHECK --interval=10s --start-period=5m CMD ["node", "-e", "fetch(`http://127.0.0.1:${process.env.EASTGUARD_HTTP_PORT || 2924}/readyz`).then((r) => process.exit(r.ok ? 0 : 1))"]
ENTRYPOINT ["eastguard"]
CMD ["server"]
