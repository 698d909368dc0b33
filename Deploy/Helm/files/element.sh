#!/bin/sh
# The entry point of Element Web's image in the Helm chart and in the Compose projects. It replaces the
# image's nginx configuration with one that sends security headers and writes only to /tmp.
set -eu

# These settings turn off the third-party services that Element uses by default.
cat >/tmp/config.json <<END
{
  "default_server_config": {"m.homeserver": {"base_url": "${PUBLIC_URL%/}", "server_name": "$SERVER_NAME"}},
  "disable_custom_urls": true,
  "disable_guests": true,
  "disable_3pid_login": true,
  "sso_redirect_options": {"immediate": true},
  "integrations_ui_url": null,
  "integrations_rest_url": null,
  "integrations_widgets_urls": [],
  "jitsi": {"preferred_domain": "jitsi.invalid"},
  "setting_defaults": {
    "UIFeature.feedback": false,
    "UIFeature.identityServer": false,
    "UIFeature.shareSocial": false,
    "fallbackICEServerAllowed": false
  }
}
END

cat >/tmp/nginx.conf <<'END'
daemon off;
pid /tmp/nginx.pid;
events { worker_connections 4096; }
http {
    include /etc/nginx/mime.types;
    default_type application/octet-stream;
    client_body_temp_path /tmp/body;
    fastcgi_temp_path /tmp/fastcgi;
    proxy_temp_path /tmp/proxy;
    scgi_temp_path /tmp/scgi;
    uwsgi_temp_path /tmp/uwsgi;
    # A URL can contain an authorization code.
    access_log off;
    log_not_found off;
    server_tokens off;
    absolute_redirect off;
    gzip on;
    gzip_vary on;
    gzip_types application/javascript text/javascript application/json application/wasm text/css;
    # Only the paths of bundles change with each release.
    map $uri $caching {
        ~^/bundles/ "public, max-age=31536000, immutable";
        default no-cache;
    }
    server {
        listen 8080;
        root /app;
        add_header Cache-Control $caching;
        add_header Content-Security-Policy "frame-ancestors 'self'; object-src 'none'; base-uri 'self'" always;
        add_header Referrer-Policy no-referrer always;
        add_header X-Content-Type-Options nosniff always;
        add_header X-Frame-Options SAMEORIGIN always;
        location = /config.json { root /tmp; }
    }
}
END
[ ! -e /proc/net/if_inet6 ] || sed -i 's/listen 8080;/& listen [::]:8080;/' /tmp/nginx.conf

exec nginx -e stderr -c /tmp/nginx.conf -g 'error_log stderr;'
