// SPDX-License-Identifier: Apache-2.0
/** Tests what `check`, `simulate`, `explain` and `doctor` say about the Services of Cilium and kube-vip. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  formatL2AdYaml,
  formatPoolYaml,
  formatServiceYaml,
} from '../../../test/framework/builders/manifest-builders.ts'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import { createDiagnosedCluster, publishReport } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { CONTROLLER_REPORT_CONFIG_MAP } from '../../cluster-state/controller-report.ts'
import { CONFIG_MAPS, SERVICES } from '../../kube/api-resources.ts'
import { runSimulate } from '../simulate/main.ts'

const directory = mkdtempSync(join(tmpdir(), 'metallb-compatibility-'))
const file = join(directory, 'input.yaml')
after(() => rmSync(directory, { recursive: true }))

const LAN = formatPoolYaml('lan', '192.0.2.10-192.0.2.19, "2001:db8::/120"') + formatL2AdYaml()
const BOTH = ['--compatibility', 'cilium,kube-vip']
const formatService = (annotations: string, spec = '') =>
  formatServiceYaml('web', spec && `, ${spec}`, `, annotations: {${annotations}}`)

/** `off` and `on` match the output without and with the setting. Without `on`, there must be no warning with it. */
const CHECK_CASES: readonly Readonly<{ name: string; text: string; off: RegExp; on?: RegExp }>[] = [
  { name: 'a request', text: formatService('lbipam.cilium.io/ips: 192.0.2.15'), off: /--compatibility cilium/ },
  { name: 'a sharing key', text: formatService('lbipam.cilium.io/sharing-key: k'), off: /--compatibility cilium/ },
  {
    name: 'a class',
    text: formatService('', 'loadBalancerClass: kube-vip.io/kube-vip-class'),
    off: /spec\.loadBalancerClass.*--compatibility kube-vip/s,
  },
  {
    name: 'a request next to spec.loadBalancerIP',
    text: formatService('kube-vip.io/loadbalancerIPs: 192.0.2.15', 'loadBalancerIP: 192.0.2.15'),
    off: /--compatibility kube-vip/,
  },
  {
    name: 'a request outside the pools',
    text: formatService('kube-vip.io/loadbalancerIPs: 10.0.0.1'),
    off: /--compatibility kube-vip/,
    on: /\["kube-vip\.io\/loadbalancerIPs"\].*addressInNoPool/,
  },
  {
    name: 'requests that disagree',
    text: formatService('lbipam.cilium.io/ips: 192.0.2.15, metallb.io/loadBalancerIPs: 192.0.2.16'),
    off: /no problems/,
    on: /loadBalancerIPs takes precedence.*annotationNotHonored/,
  },
  {
    name: 'sharing keys that disagree',
    text: formatService('lbipam.cilium.io/sharing-key: k, metallb.io/allow-shared-ip: j'),
    off: /no problems/,
    on: /allow-shared-ip, which takes precedence/,
  },
  {
    name: 'two addresses of one family',
    text: formatService('lbipam.cilium.io/ips: "192.0.2.15,192.0.2.16"'),
    off: /--compatibility cilium/,
    on: /does not get 192\.0\.2\.16/,
  },
]

for (const { name, text, off, on = /no problems/ } of CHECK_CASES) {
  test(`check reports ${name} of another load balancer according to --compatibility`, async () => {
    writeFileSync(file, LAN + text)
    const [without, context] = [createDiagnosedCluster(), createDiagnosedCluster()]
    await runCommandLine(without, ['check', '--no-cluster', file])
    assert.match(without.stdout, off)
    await runCommandLine(context, ['check', '--no-cluster', ...BOTH, file])
    assert.match(context.stdout, on)
  })
}

test('simulate assigns both requested families, and records a disagreement as an Event', async () => {
  const annotations = 'kube-vip.io/loadbalancerIPs: "192.0.2.15,2001:db8::5", lbipam.cilium.io/sharing-key: k'
  writeFileSync(
    file,
    LAN + formatService(`${annotations}, metallb.io/allow-shared-ip: j`, 'ipFamilyPolicy: PreferDualStack'),
  )
  const { chunks } = await runSimulate(parseSimulateArgs([...BOTH, '-o', 'json', file]))
  assert.match([...chunks].join(''), /"192\.0\.2\.15",\s*"2001:db8::5".*annotationNotHonored/s)
})

for (const args of [['explain', 'svc/web'], ['doctor'], ['check', '--cluster', file]]) {
  test(`${args[0]} names the setting unless the controller reports that it is on`, async () => {
    writeFileSync(file, formatServiceYaml('other', '', ', annotations: {lbipam.cilium.io/ips: 192.0.2.15}'))
    for (const compatibility of [[], ['cilium']] as const) {
      const context = createDiagnosedCluster()
      const metadata = { annotations: { 'lbipam.cilium.io/ips': '192.0.2.10' } }
      context.cluster.api.patch(SERVICES, { namespace: 'default', name: 'web' }, { metadata })
      publishReport(context, { compatibility })
      await runCommandLine(context, [...args, '-o', 'json'])
      assert.equal(context.stdout.includes('--compatibility cilium'), compatibility.length === 0, context.stdout)
    }
  })

  test(`${args[0]} calls no annotation or class ignored while the controller's setting is unknown`, async () => {
    const classed = { loadBalancerClass: 'io.cilium/l2-announcer' }
    writeFileSync(file, formatServiceYaml('other', '', ', annotations: {lbipam.cilium.io/ips: 192.0.2.15}'))
    const context = createDiagnosedCluster()
    const { api } = context.cluster
    const metadata = { annotations: { 'lbipam.cilium.io/ips': '192.0.2.10' } }
    api.patch(SERVICES, { namespace: 'default', name: 'web' }, { metadata })
    api.put(SERVICES, {
      metadata: { namespace: 'default', name: 'classed' },
      spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...classed },
    })
    api.patch(CONFIG_MAPS, { namespace: 'metallb-system', name: CONTROLLER_REPORT_CONFIG_MAP }, { data: null })
    await runCommandLine(context, args)
    if (args[0] === 'explain') await runCommandLine(context, ['explain', 'svc/classed'])
    const output = context.stdout + context.stderr
    assert.doesNotMatch(output, /no effect|no particular|does not handle/)
    assert.match(output, /unknown\. Pass --compatibility|--compatibility[^.]*unknown/)
  })
}
