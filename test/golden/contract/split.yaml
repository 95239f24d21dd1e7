apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: lan }
spec: { addresses: [192.0.2.2-192.0.2.254] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: all }
spec: { ipAddressPools: [lan], peers: [tor] }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: tor }
spec: { myASN: 64500, peerASN: 64501, peerAddress: 10.0.0.1 }
---
apiVersion: v1
kind: Service
metadata: { name: gw, annotations: { metallb.io/address-pool: lan } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
status: { loadBalancer: { ingress: [{ ip: 192.0.2.129 }] } }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: gw, labels: { kubernetes.io/service-name: gw } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.9], nodeName: node-1 }]
