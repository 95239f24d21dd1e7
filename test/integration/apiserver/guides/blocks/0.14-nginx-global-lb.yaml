apiVersion: v1
kind: ConfigMap
metadata: { name: nginx-global-lb, namespace: global-lb }
data:
  nginx.conf: |
    worker_processes auto;
    error_log /var/log/nginx/error.log warn;
    pid /var/run/nginx.pid;

    events {
        worker_connections 4096;
        use epoll;
        multi_accept on;
    }

    stream {
        upstream multi_cluster_backend {
            zone backend 64k;

            server 192.168.100.10:80 weight=100 max_fails=3 fail_timeout=30s;

            server 192.168.100.60:80 weight=50 max_fails=3 fail_timeout=30s backup;

            server 192.168.100.110:80 weight=25 max_fails=3 fail_timeout=30s backup;
        }

        server {
            listen 80;
            proxy_pass multi_cluster_backend;
            proxy_timeout 10s;
            proxy_connect_timeout 5s;

            health_check interval=5s passes=2 fails=3;
        }
    }

    http {
        include /etc/nginx/mime.types;
        default_type application/octet-stream;

        server {
            listen 8080;
            location /health {
                return 200 'OK';
                add_header Content-Type text/plain;
            }
        }
    }
