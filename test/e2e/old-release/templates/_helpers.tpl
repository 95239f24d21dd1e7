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
      {{- range .Values.routes }}
        network {{ . }}
      {{- end }}
      END
      {{- if semverCompare ">=0.16.0" .Values.version }}
      until [ -e /shared/configured ]; do sleep 0.2; done
      {{- end }}
      sleep 3
      exec /usr/lib/frr/bgpd -f /run/bgpd.conf -i /run/bgpd.pid -z /run/zserv.api -P 0 -p 0 -n -Z -S --log stdout
{{- end }}

{{/*
A container that waits until the FRRConfiguration of its node is there. MetalLB's speakers write it when they start (POST),
and FRR has no router to connect to without it (GET). Takes the method, what to do afterwards, and the context.
*/}}
{{- define "frrConfiguration" -}}
- name: frr-configuration
  image: localhost/metallb-ts/speaker:{{ (last .).Values.tag }}
  env:
    - name: NODE
      valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
    - {name: NODE_EXTRA_CA_CERTS, value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt}
  command:
    - /usr/lib/metallb/node
    - --input-type=module
    - --eval
    - |
      import { readFileSync, writeFileSync } from 'node:fs'
      import { setTimeout } from 'node:timers/promises'
      const { NODE, KUBERNETES_SERVICE_HOST: host } = process.env
      const authorization = `Bearer ${readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/token')}`
      const url = `https://${host}/apis/frrk8s.metallb.io/v1beta1/namespaces/metallb-system/frrconfigurations`
      const metadata = { name: `metallb-${NODE}` }
      const body = JSON.stringify({ apiVersion: 'frrk8s.metallb.io/v1beta1', kind: 'FRRConfiguration', metadata })
      const headers = { authorization, 'content-type': 'application/json' }
      const ask = {
        GET: () => fetch(`${url}/${metadata.name}`, { headers }),
        POST: () => fetch(url, { method: 'POST', headers, body }),
      }
      const status = () => ask.{{ first . }}().then((answer) => answer.status, () => 0)
      while (![200, 201, 409].includes(await status())) await setTimeout(500)
      {{ index . 1 }}
{{- end }}

{{/*
A container that writes the status objects of MetalLB's speaker, as far as this version has them. They are owned by its Pod.
It takes the Layer 2 Services from the metrics of the speaker next to it, which reads files and writes no objects.
*/}}
{{- define "statusWriter" -}}
- name: status-writer
  image: localhost/metallb-ts/speaker:{{ .Values.tag }}
  env:
    - name: NODE
      valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
    - name: POD
      valueFrom: {fieldRef: {fieldPath: metadata.name}}
    - name: POD_UID
      valueFrom: {fieldRef: {fieldPath: metadata.uid}}
    - {name: NODE_EXTRA_CA_CERTS, value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt}
  command:
    - /usr/lib/metallb/node
    - --input-type=module
    - --eval
    - |
      import { readFileSync } from 'node:fs'
      import { setTimeout } from 'node:timers/promises'
      process.on('SIGTERM', () => process.exit())
      const { NODE: node, POD, POD_UID, KUBERNETES_SERVICE_HOST: host } = process.env
      const authorization = `Bearer ${readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/token')}`
      const headers = { authorization, 'content-type': 'application/apply-patch+yaml' }
      const ownerReferences = [{ apiVersion: 'v1', kind: 'Pod', name: POD, uid: POD_UID }]
      const send = async (path, options) => {
        const url = `https://${host}/apis/metallb.io/v1beta1/namespaces/metallb-system/${path}`
        await (await fetch(url, { headers, ...options })).text()
      }
      const apply = async (plural, kind, name, status) => {
        const body = JSON.stringify({ apiVersion: 'metallb.io/v1beta1', kind, metadata: { name, ownerReferences }, status })
        for (const subresource of ['', '/status'])
          await send(`${plural}/${name}${subresource}?fieldManager=speaker&force=true`, { method: 'PATCH', body })
      }
      const report = async () => {
        const metrics = await (await fetch('http://127.0.0.1:7472/metrics')).text()
        const service = { node, serviceNamespace: 'default' }
        if (/^metallb_speaker_announced[{].*protocol="layer2"/m.test(metrics))
          await apply('servicel2statuses', 'ServiceL2Status', `l2-${node}`, { ...service, serviceName: 'web' })
        else await send(`servicel2statuses/l2-${node}`, { method: 'DELETE' })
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
