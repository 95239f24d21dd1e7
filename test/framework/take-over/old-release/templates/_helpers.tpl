{{/* SPDX-License-Identifier: Apache-2.0 */}}
{{- define "selector" -}}
app.kubernetes.io/name: {{ first . }}
app.kubernetes.io/instance: metallb
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "labels" -}}
app.kubernetes.io/name: {{ . }}
app.kubernetes.io/instance: metallb
app.kubernetes.io/managed-by: Helm
{{- end }}

{{/*
The container with all BGP sessions of a node. FRR does not listen, and is killed with its Pod. It gets its configuration
3 s late, because MetalLB collects changes for so long. Its Pod is ready without a session.
*/}}
{{- define "frr" -}}
- name: frr
  image: localhost/metallb-lab/frr:1
  env:
    - name: ADDRESS
      valueFrom: {fieldRef: {fieldPath: status.podIP}}
  command:
    - sh
    - -c
    - |
      cat >/run/bgpd.conf <<END
      router bgp 64500
       bgp router-id $ADDRESS
       no bgp ebgp-requires-policy
       no bgp network import-check
      {{- range .Values.routers }}
       neighbor {{ . }} remote-as 64501
      {{- end }}
       address-family ipv4 unicast
      {{- if semverCompare "<0.16.0" .Values.version }}
      {{- range .Values.routes }}
        network {{ . }}
      {{- end }}
      {{- end }}
      END
      {{- if semverCompare ">=0.16.0" .Values.version }}
      # In frr-k8s, FRR does not stay up without its bfdd, and it has no router to connect to without an FRRConfiguration.
      until [ -e /shared/bfd ] && [ -e /shared/prefixes ]; do sleep 0.2; done

      configure() { vtysh -c 'configure terminal' -c 'router bgp 64500' -c 'address-family ipv4 unicast' -c "$1"; }
      apply() {
        for prefix in $applied; do case " $wanted " in *" $prefix "*) ;; *) configure "no network $prefix" ;; esac; done
        for prefix in $wanted; do configure "network $prefix" || return; done
        applied=$wanted
      }
      follow() {
        sleep 3
        while wanted=$(cat /shared/prefixes); do [ "$wanted" = "$applied" ] || apply; sleep 0.5; done
        kill 1
      }
      follow &
      {{- end }}
      sleep 3
      exec /usr/lib/frr/bgpd -f /run/bgpd.conf -i /run/bgpd.pid -z /run/zserv.api -P 0 -p 0 -n -Z -S --log stdout
{{- end }}

{{/*
A container for the bfdd of frr-k8s, which runs whether or not a peer uses BFD. It exits while another program has the BFD
port, so that the kubelet backs off. It sends no packets.
*/}}
{{- define "bfd" -}}
- name: bfd
  image: localhost/metallb-ts/speaker:{{ .Values.tag }}
  readinessProbe: {tcpSocket: {port: 9142}, periodSeconds: 2}
  command:
    - /usr/lib/metallb/node
    - --eval
    - |
      require('node:dgram').createSocket({ type: 'udp4', reuseAddr: true }).bind(3784, () => {
        require('node:fs').writeFileSync('/shared/bfd', '')
        require('node:net').createServer((probe) => probe.destroy()).listen(9142)
      })
{{- end }}

{{/*
A container of frr-k8s that copies the prefixes of its node's FRRConfiguration into a file for FRR. Like frr-k8s, it keeps
them while it is not allowed to read.
*/}}
{{- define "frrConfigurationReader" -}}
{{ include "script" (list "frr-configuration" "frr-k8s" .) }}
      const { renameSync, rmSync, writeFileSync } = await import('node:fs')
      const read = async () => {
        const { code, spec } = await send('GET', `${FRR_CONFIGURATIONS}/metallb-${node}`)
        if (code === 404) rmSync('/shared/prefixes', { force: true })
        if (!spec) return
        writeFileSync('/shared/next', spec.bgp.routers[0].prefixes.join(' '))
        renameSync('/shared/next', '/shared/prefixes')
      }
      for (;;) await read().catch(console.error).then(() => setTimeout(1000))
{{- end }}

{{/*
A container of MetalLB's speaker that keeps its node's FRRConfiguration in line with the Services outside the nodes'
network. Each request needs the permissions that the speakers' account has at that moment.
*/}}
{{- define "frrConfigurationWriter" -}}
{{ include "script" (list "frr-configuration" "speaker" .) }}
      const listPrefixes = async () => {
        const services = await send('GET', 'api/v1/namespaces/default/services')
        const slices = await send('GET', 'apis/discovery.k8s.io/v1/namespaces/default/endpointslices')
        const hasLocalPod = (name) => slices.items
          .filter(({ metadata }) => metadata.labels['kubernetes.io/service-name'] === name)
          .flatMap(({ endpoints }) => endpoints ?? [])
          .some(({ nodeName, conditions }) => nodeName === node && conditions.ready)
        return services.items
          .filter(({ metadata, spec }) => spec.externalTrafficPolicy !== 'Local' || hasLocalPod(metadata.name))
          .flatMap(({ status }) => status.loadBalancer.ingress ?? [])
          .flatMap(({ ip }) => (ip.startsWith('192.168.1.') ? [] : `${ip}/32`))
      }
      const write = async () => {
        const name = `metallb-${node}`
        const prefixes = await listPrefixes()
        const live = await send('GET', `${FRR_CONFIGURATIONS}/${name}`)
        if (live.spec?.bgp.routers[0].prefixes.join() === prefixes.join()) return

        const nodeSelector = { matchLabels: { 'kubernetes.io/hostname': node } }
        const spec = { nodeSelector, bgp: { routers: [{ asn: 64500, prefixes }] } }
        const created = { apiVersion: 'frrk8s.metallb.io/v1beta1', kind: 'FRRConfiguration', metadata: { name }, spec }
        const { message } = live.spec
          ? await send('PUT', `${FRR_CONFIGURATIONS}/${name}`, { ...live, spec })
          : await send('POST', FRR_CONFIGURATIONS, created)
        if (message) console.error(message)
      }
      for (;;) await write().catch(console.error).then(() => setTimeout(1000))
{{- end }}

{{/*
The start of a container whose script follows. It defines `send` for requests to the API server, and `apply` for an object
with its status, which the Pod owns. Takes the container's name, the field manager and the context.
*/}}
{{- define "script" -}}
- name: {{ first . }}
  image: localhost/metallb-ts/speaker:{{ (last .).Values.tag }}
  env:
    - name: NODE
      valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
    - name: POD
      valueFrom: {fieldRef: {fieldPath: metadata.name}}
    - name: POD_UID
      valueFrom: {fieldRef: {fieldPath: metadata.uid}}
  command:
    - /usr/lib/metallb/node
    - --input-type=module
    - --eval
    - |
      import { once } from 'node:events'
      import { readFileSync } from 'node:fs'
      import { Agent, request } from 'node:https'
      import { json } from 'node:stream/consumers'
      import { setTimeout } from 'node:timers/promises'
      process.on('SIGTERM', () => process.exit())
      const { NODE: node, POD, POD_UID, KUBERNETES_SERVICE_HOST: host } = process.env
      const authorization = `Bearer ${readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/token')}`
      const ca = readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/ca.crt')
      const agent = new Agent({ ca, allowPartialTrustChain: true, keepAlive: true })
      const ownerReferences = [{ apiVersion: 'v1', kind: 'Pod', name: POD, uid: POD_UID }]
      const METALLB = 'apis/metallb.io/v1beta1/namespaces/metallb-system'
      const FRR_CONFIGURATIONS = 'apis/frrk8s.metallb.io/v1beta1/namespaces/metallb-system/frrconfigurations'
      const send = async (method, path, object) => {
        const headers = { authorization, 'content-type': `application/${method === 'PATCH' ? 'apply-patch+yaml' : 'json'}` }
        const sent = request(`https://${host}/${path}`, { method, headers, agent }).on('error', () => {})
        const [response] = await once(sent.end(JSON.stringify(object)), 'response')
        return await json(response)
      }
      const apply = async (plural, kind, name, status) => {
        const object = { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, ownerReferences }, status }
        for (const subresource of ['', '/status'])
          await send('PATCH', `${METALLB}/${plural}/${name}${subresource}?fieldManager={{ index . 1 }}&force=true`, object)
      }
{{- end }}

{{/*
A container that gives each Service the address that it requests, or else the first of the Layer 2 pool. Like MetalLB's
controller, it writes its ConfigurationState when it starts and when the object is gone, but not after a change.
*/}}
{{- define "allocator" -}}
{{ include "script" (list "allocator" "poolReconciler" .) }}
      let hasReported = false
      const reconcile = async () => {
        for (const service of (await send('GET', 'api/v1/namespaces/default/services')).items) {
          const { metadata, spec, status } = service
          if (spec.type !== 'LoadBalancer' || status.loadBalancer.ingress) continue
          status.loadBalancer.ingress = [{ ip: metadata.annotations?.['metallb.io/loadBalancerIPs'] ?? '192.168.1.240' }]
          await send('PUT', `api/v1/namespaces/default/services/${metadata.name}/status`, service)
        }
        {{- if semverCompare ">=0.16.0" .Values.version }}
        if (hasReported && (await send('GET', `${METALLB}/configurationstates/controller`)).code !== 404) return
        await apply('configurationstates', 'ConfigurationState', 'controller', { result: 'Valid' })
        hasReported = true
        {{- end }}
      }
      for (;;) await reconcile().catch(console.error).then(() => setTimeout(1000))
{{- end }}

{{/*
A container that writes the status objects of MetalLB's speaker, as far as this version has them. It takes the Layer 2
Services from the metrics of the speaker next to it, which reads files and writes no objects.
*/}}
{{- define "statusWriter" -}}
{{ include "script" (list "status-writer" "speaker" .) }}
      const report = async () => {
        const metrics = await (await fetch('http://127.0.0.1:7472/metrics')).text()
        const service = { node, serviceNamespace: 'default' }
        if (/^metallb_speaker_announced[{].*protocol="layer2"/m.test(metrics))
          await apply('servicel2statuses', 'ServiceL2Status', `l2-${node}`, { ...service, serviceName: 'web' })
        else await send('DELETE', `${METALLB}/servicel2statuses/l2-${node}`)
        {{- if semverCompare ">=0.15.0" .Values.version }}
        const advertised = { ...service, serviceName: 'far', peers: ['router-1', 'router-2'] }
        await apply('servicebgpstatuses', 'ServiceBGPStatus', `bgp-${node}`, advertised)
        {{- end }}
        {{- if semverCompare ">=0.15.3" .Values.version }}
        await apply('configurationstates', 'ConfigurationState', `speaker-${node}`, { result: 'Valid' })
        {{- end }}
      }
      for (;;) await report().catch(console.error).then(() => setTimeout(2000))
{{- end }}
