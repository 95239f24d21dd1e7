apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
metadata: { name: istio-multicluster, namespace: istio-system }
spec:
  profile: default
  meshConfig:
    accessLogFile: /dev/stdout
    enableTracing: true
    defaultConfig: { proxyMetadata: { ISTIO_META_DNS_CAPTURE: "true", ISTIO_META_DNS_AUTO_ALLOCATE: "true" } }
  values:
    global: { meshID: mesh1, multiCluster: { clusterName: cluster-a }, network: network1 }
    pilot: { env: { PILOT_ENABLE_CROSS_CLUSTER_WORKLOAD_ENTRY: "true" } }
  components:
    ingressGateways:
      - name: istio-eastwestgateway
        label: { istio: eastwestgateway, app: istio-eastwestgateway }
        enabled: true
        k8s:
          env:
            - { name: ISTIO_META_ROUTER_MODE, value: sni-dnat }
            - { name: ISTIO_META_REQUESTED_NETWORK_VIEW, value: network1 }
          service:
            ports:
              - { name: status-port, port: 15021, targetPort: 15021 }
              - { name: tls, port: 15443, targetPort: 15443 }
              - { name: tls-istiod, port: 15012, targetPort: 15012 }
              - { name: tls-webhook, port: 15017, targetPort: 15017 }
