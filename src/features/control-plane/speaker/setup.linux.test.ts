// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { SimArpProbeSocket } from '../../../../test/framework/fake/arp-probe-socket.ts'
import { SimBfdFastPath } from '../../../../test/framework/fake/bfd-fast-path.ts'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { SimControlPlaneAgent } from '../../../../test/framework/fake/control-plane-agent.ts'
import { buildLink } from '../../../../test/framework/fake/link-builder.ts'
import { SimNeighborFastPath } from '../../../../test/framework/fake/neighbor-fast-path.ts'
import { SimNetwork } from '../../../../test/framework/fake/network.ts'
import { SimLinks } from '../../../../test/framework/fake/network-links.ts'
import { parseFlags } from '../../../flags/parse.ts'
import { L2Responder } from '../../../l2/responder.ts'
import { createLog } from '../../../lib/log.ts'
import { parseControlPlaneSettings } from '../../../model/node/control-plane.ts'
import { parseIp } from '../../../net/ip.ts'
import { CONTROL_PLANE_FLAGS } from '../flags.ts'
import { findLocalNetwork } from './local-network.ts'
import { acquireResources, type ControlPlaneHost } from './setup.ts'

/** The proxy binds a real port, so the node has the loopback address. Its other sockets are simulated. */
const ADDRESS = '127.0.0.1'
const FIX =
  'Find it with "ss -tulpn" and stop it, or choose a free port on all nodes. A node can run only one control-plane speaker.'

function createFixture(t: TestContext, proxyPort = 0) {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-control-plane-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'secretkey'), '0123456789abcdef')

  const args = ['--address=192.0.2.10', '--peers=192.0.2.11', `--key-dir=${directory}`, `--state-dir=${directory}`]
  const flags = parseFlags(CONTROL_PLANE_FLAGS, [...args, '--node-name=a'], {}).values
  const parsed = parseControlPlaneSettings(flags)
  assert.ok(parsed.ok)
  const links = new SimLinks([buildLink({ addresses: [{ address: '192.0.2.11', prefixBits: 24 }] })])
  const local = findLocalNetwork(parsed.settings, links.list())
  assert.ok(local.ok)

  const clock = new SimClock()
  const warnings: string[] = []
  const log = { ...createLog('none'), warn: (message: string) => void warnings.push(message) }
  const network = new SimNetwork(clock).addHost(ADDRESS)
  const bfdFastPath = new SimBfdFastPath({ clock, network, random: () => 0 })
  const common = { clock, log, links, excludeInterfaces: [] }
  const host: ControlPlaneHost = {
    ...common,
    flags: { ...flags, 'proxy-port': proxyPort },
    settings: parsed.settings,
    node: 'a',
    responder: new L2Responder({ ...common, fastPath: new SimNeighborFastPath(clock) }),
    l2Disabled: false,
    findNetwork: () => ({ ...local, localIp: parseIp(ADDRESS) ?? assert.fail() }),
    deps: {
      clock,
      network,
      random: () => 0,
      openBfdFastPath: () => bfdFastPath,
      openReplySocket: () => new SimArpProbeSocket(() => []),
      readGateways: () => [],
      createAgent: () => new SimControlPlaneAgent(),
      createApiServerProbe: () => ({ send() {}, close() {} }),
    },
  }

  return {
    warnings,
    occupyUdpPort: (port: number) => bfdFastPath.openSocket({ address: ADDRESS, port }, { ttl: 255 }),
    acquire: () => acquireResources(host, () => []),
  }
}

test("acquireResources reports that the proxy's port is in use", async (t) => {
  const server = createServer().listen(0, ADDRESS)
  t.after(() => server.close())
  await once(server, 'listening')
  const address = server.address()
  assert.ok(address && typeof address === 'object')

  const result = await createFixture(t, address.port).acquire()

  const message = `Port ${address.port}/TCP for the proxy (--proxy-port) is in use by another program. ${FIX}`
  assert.deepEqual(result, { ok: false, problem: { code: 'portInUse', message } })
})

test("acquireResources reports that the memberlist's port is in use", async (t) => {
  const { occupyUdpPort, acquire } = createFixture(t)
  occupyUdpPort(7950)

  const result = await acquire()

  const message = `Port 7950 for the memberlist (--ml-bindport) is in use by another program. ${FIX}`
  assert.deepEqual(result, { ok: false, problem: { code: 'portInUse', message } })
})

test("acquireResources only warns if the failure detector's port is in use", async (t) => {
  const { occupyUdpPort, acquire, warnings } = createFixture(t)
  occupyUdpPort(7951)

  const result = await acquire()
  assert.ok(result.ok)
  for (const proxy of result.proxies) proxy.close()

  assert.deepEqual(warnings, [
    'Port 7951/UDP for the failure detector is in use by another program. A failure of this node is detected seconds later. Choose a free port with --l2-bfd-port.',
  ])
})
