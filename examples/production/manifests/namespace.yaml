# What the platform team creates for each tenant. Tenants must not be allowed to edit these objects.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels:
    example.com/external-addresses: allowed
---
# Stops one tenant from exhausting the pools.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: load-balancers
  namespace: shop
spec:
  hard:
    services.loadbalancers: "4"
