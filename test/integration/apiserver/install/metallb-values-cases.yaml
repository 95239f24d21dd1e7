# SPDX-License-Identifier: Apache-2.0
# Kinds of values that users bring from MetalLB's chart.
# `parent`: the values stand under `metallb` in those of a chart that depends on this one.
# `noticed`: the keys that the notes name.
- name: nulls and empty strings for unset values
  values:
    speaker: &unset
      image: {tag: null, pullPolicy: null}
      priorityClassName: ""
      resources: {requests: {memory: 48Mi}, limits: null}
      securityContext: {}
    controller: *unset
    prometheus: {serviceMonitor: {enabled: true, interval: null}, podMonitor: {interval: null}}

- name: mirrors of MetalLB's images
  values:
    speaker: {image: {repository: mirror.example.org/metallb/speaker}}
    controller: {image: {repository: metallb/controller, tag: v0.9.6, pullPolicy: Always}}
  noticed: [controller.image, speaker.image]

- name: a tag of MetalLB with a digest
  values:
    speaker: {image: {tag: "v0.15.2@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}}
  noticed: [speaker.image]

- name: monitors, alerts and annotations for plain HTTP metrics
  values:
    prometheus:
      metricsPort: 7472
      namespace: telemetry
      prometheusRule: {enabled: true, addressPoolUsage: {thresholds: [{percent: 60, labels: {severity: info}}]}}
      rbacProxy: {repository: mirror.example.org/proxy, pullPolicy: null}
      scrapeAnnotations: true
      serviceAccount: scraper
      serviceMonitor: {enabled: true, jobLabel: app.kubernetes.io/name, speaker: {tlsConfig: {insecureSkipVerify: true}}}
      speakerMetricsTLSSecret: ""
  noticed: [prometheus.rbacProxy]

- name: monitors without RBAC for Prometheus
  values:
    prometheus: {rbacPrometheus: false, serviceMonitor: {enabled: true, controller: {additionalLabels: {owner: network}}}}

- name: probe ports, update strategies, placement and limits
  values:
    speaker:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: example.com/uplink, operator: Exists}]}]
      livenessProbe: {port: 17472}
      resources: {limits: {cpu: 250m, memory: 192Mi}}
      tolerateMaster: false
      updateStrategy: {rollingUpdate: {maxSurge: 0}}
    controller:
      readinessProbe: {port: 17472}
      replicas: 1
      strategy: {rollingUpdate: {maxSurge: 0}}
      tolerations: [{key: example.com/dedicated, effect: NoSchedule}]

- name: another name, and no memberlist
  values: {nameOverride: balancer, speaker: {memberlist: {enabled: false}, ignoreExcludeLB: true}}

- name: a container's fields in the security context of a Pod
  values:
    speaker: {securityContext: {capabilities: {drop: [ALL]}}}
    controller: {securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, runAsUser: 1000}}
  noticed:
    - controller.securityContext.allowPrivilegeEscalation
    - controller.securityContext.readOnlyRootFilesystem
    - speaker.securityContext.capabilities

- name: keys that are misspelled, misplaced or from other charts
  values:
    controller: {replicaCount: 3}
    crds: {pools: [{name: lan}]}
    existingConfigMap: pools
    logLevel: warn
    nameoverride: balancer
    speaker: {metrics: {enabled: true}}
  noticed: [controller.replicaCount, crds.pools, existingConfigMap, logLevel, nameoverride, speaker.metrics]

- name: a parent chart's condition and own keys
  parent: true
  values:
    crds: {enabled: false}
    enabled: true
    fullnameOverride: balancer
    loadBalancerClass: example.com/lan
    prometheus: {serviceMonitor: {enabled: true}}
    ranges: [192.0.2.0/28]
    speaker: {frr: {enabled: false}}
  noticed: [ranges, speaker.frr]
