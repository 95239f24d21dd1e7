# A public Service. It requests a static address of the pool `external`, because DNS refers to it.
apiVersion: v1
kind: Service
metadata:
  name: storefront
  namespace: shop
  annotations:
    metallb.io/loadBalancerIPs: 203.0.113.40
spec:
  type: LoadBalancer
  # Tells other load balancers to ignore the Service. Any class under metallb.io/ works; it does not select a pool.
  loadBalancerClass: metallb.io/datacenter
  externalTrafficPolicy: Local
  selector: {app.kubernetes.io/name: storefront}
  ports:
    - {name: https, port: 443, targetPort: https}
---
# A Service for staff. It requests no address, so it gets one of the pool `internal`.
apiVersion: v1
kind: Service
metadata:
  name: back-office
  namespace: shop
spec:
  type: LoadBalancer
  loadBalancerClass: metallb.io/datacenter
  externalTrafficPolicy: Local
  selector: {app.kubernetes.io/name: back-office}
  ports:
    - {name: https, port: 443, targetPort: https}
