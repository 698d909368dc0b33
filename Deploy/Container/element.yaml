# Adds Element Web to either Compose project. See `warbler guide Containers#run-element-web`.
services:
  element:
    image: ${ELEMENT_IMAGE:-ghcr.io/element-hq/element-web:v1.12.35}
    entrypoint: [sh, /element.sh]
    environment:
      SERVER_NAME: ${WARBLER_SERVER__NAME}
      PUBLIC_URL: ${WARBLER_SERVER__PUBLIC_BASE_URL:-http://localhost:${WARBLER_PORT:-8008}}
    labels:
      # Only the nodes use this setting, for the button "Open chat". The label makes it mandatory.
      url: ${WARBLER_WEB_CLIENT__URL:?Set the URL of Element Web in the file .env}
    ports:
      - 127.0.0.1:${ELEMENT_PORT:-8080}:8080
    # The nodes accept X-Forwarded-For from every container in the default network.
    networks: [element]
    volumes:
      # The path is relative to the project's directory.
      - ../../Helm/files/element.sh:/element.sh:ro,z
    tmpfs:
      - /tmp:mode=1777
    healthcheck:
      test: [CMD, wget, -q, --spider, "http://127.0.0.1:8080/"]
    user: "101:101"
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    restart: unless-stopped

networks:
  element: {}
