// SPDX-License-Identifier: Apache-2.0
/** Runs the commands with which docs/guides/change-a-pool.md moves a Service to another pool. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { getIngressIp, SERVICES_PATH } from '../../../framework/apiserver/controller-fixture.ts'
import { buildMetallbObject, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { parseCodeBlocks } from '../../../framework/markdown-blocks.ts'

const GUIDE = join(import.meta.dirname, '../../../../docs/guides/change-a-pool.md')

type Request = Readonly<{ name: string; spec?: object; annotations?: Record<string, string>; reservation?: object }>

/** Each request has an address of its own, because a reservation outlives its case. */
const REQUESTS: readonly ((ip: string) => Request)[] = [
  (ip) => ({ name: 'the annotation loadBalancerIPs', annotations: { 'metallb.io/loadBalancerIPs': ip } }),
  (ip) => ({ name: 'spec.loadBalancerIP', spec: { loadBalancerIP: ip } }),
  (ip) => ({ name: 'spec.externalIPs', spec: { externalIPs: [ip] } }),
  (ip) => ({
    name: 'the older annotations',
    annotations: { 'metallb.universe.tf/loadBalancerIPs': ip, 'metallb.universe.tf/address-pool': 'old-pool' },
  }),
  (ip) => ({
    name: 'the name of a reservation',
    annotations: { 'ipam.metallb.io/reservation': 'reservation-4' },
    reservation: { addresses: [ip], namespaces: ['default'] },
  }),
  (ip) => ({ name: 'a reservation that names it', reservation: { addresses: [ip], service: 'default/web' } }),
]

/** Registers a test for each way to request an address. The server needs a running controller, and no Service `web`. */
export function testRenumbering(getServer: () => ApiServer): void {
  for (const [index, buildRequest] of REQUESTS.entries()) {
    const oldIp = `198.51.100.${index + 1}`
    const { name, spec, annotations, reservation } = buildRequest(oldIp)

    test(`the guide's commands move a Service to another pool if it has requested its address with ${name}`, async () => {
      const { client, kubectl, kubeconfig } = getServer()
      const waitForIp = (prefix: string) =>
        waitForObject(
          client,
          { path: SERVICES_PATH, name: 'web' },
          (web) => getIngressIp(web).startsWith(prefix),
          `the address of web starts with ${prefix}`,
        )

      const oldPool = { addresses: ['198.51.100.0/28'], autoAssign: false, allowExternalIPs: true }
      await client.apply(buildMetallbObject('IPAddressPool', 'old-pool', oldPool))
      await client.apply(buildPool('other-pool', '203.0.113.0/28'))
      if (reservation) {
        const object = buildMetallbObject('AddressReservation', `reservation-${index}`, reservation)
        await client.create({ ...object, apiVersion: 'ipam.metallb.io/v1alpha1' })
      }
      await client.create(buildService('web', spec, { annotations: annotations ?? {} }))
      await waitForIp(oldIp)

      const block = parseCodeBlocks(readFileSync(GUIDE, 'utf8')).find(({ text }) => text.includes('other-pool'))
      assert.ok(block)
      const script = `kubectl() { ${kubectl} --kubeconfig ${kubeconfig} "$@"; }\n${block.text}`
      await promisify(execFile)('sh', ['-ec', script])

      await waitForIp('203.0.113.')
    })
  }
}
