# The image of a host: your project with its packages. Build it in the project:
#   docker build -f deploy/docker/Dockerfile -t shop .
FROM node:26-bookworm-slim

# tini reaps the processes that a dead member leaves behind.
RUN apt-get update \
  && apt-get install -y --no-install-recommends tini \
  && rm -rf /var/lib/apt/lists/* \
  && install -d -o node -g node /state /engine /hosts/a /hosts/b /hosts/c

WORKDIR /app
# Cardumen is not on npm, so package.json refers to its tarball in the project.
COPY package.json package-lock.json cardumen-*.tgz ./
RUN npm ci --omit=dev && npm cache clean --force
COPY . .

ENV PATH=/app/node_modules/.bin:$PATH
ENV CARDUMEN_HOME=/state
# The user "node", by number, so that Kubernetes can check that it is not root.
USER 1000:1000
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["cardumen", "host", "ready"]
ENTRYPOINT ["tini", "--"]
CMD ["cardumen", "host", "serve"]
