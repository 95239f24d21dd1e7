// SPDX-License-Identifier: Apache-2.0
/** Compares `doctor` with a client while the replies to the probes return through a tunnel, as with Talos's KubeSpan. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { run } from '../../framework/netns/run-command.ts'
import {
  DoctorFixture,
  defineService,
  hasConnectedPaths,
  listProblems,
  runIn,
  setForwardingBroken,
} from './doctor-fixture.ts'

const SERVICES = [defineService('cluster', 0, 'Cluster'), defineService('local', 1, 'Local')]
let fixture: DoctorFixture

before(async () => {
  fixture = await DoctorFixture.create(SERVICES)
  await runIn('node-1', 'ip rule add iif pods to 192.168.1.12 table 180')
  await setForwardingBroken(true)
  await fixture.start()
})
after(() => fixture.close())

/** Like WireGuard, VXLAN-GPE carries IP packets on an interface that has no link-layer header. */
const TUNNELS = [
  {
    name: 'with Ethernet headers',
    script: `ip link add mesh up address 02:00:00:00:01:$own type vxlan id 1 remote 192.168.1.$peer dstport 4789
      ip neighbor add 192.168.1.$peer lladdr 02:00:00:00:01:$peer dev mesh
      ip route add default dev mesh table 180`,
  },
  {
    name: 'without Ethernet headers',
    script: `ip link add mesh up type vxlan gpe external dstport 4790
      ip route add default encap ip id 1 dst 192.168.1.$peer dev mesh table 180`,
  },
]

for (const { name, script } of TUNNELS) {
  test(`doctor agrees with a client if the replies take a tunnel ${name}`, async (context) => {
    for (const [node, variables] of Object.entries({ 'node-1': 'own=11 peer=12', 'node-2': 'own=12 peer=11' })) {
      await runIn(node, `${variables}\n${script}`)
      context.after(() => runIn(node, 'ip link delete mesh'))
    }

    // The failure comes first, so that the successes cannot be older than the tunnel.
    await setForwardingBroken(true)
    const broken = await fixture.waitForDoctor((doctor) => hasConnectedPaths(doctor, 0, 2))
    for (const service of SERVICES) await fixture.assertClient(service, 'fails')
    assert.deepEqual(listProblems(broken), [
      'error dataPathFailed Node node-1, Service default/cluster, Service default/local',
    ])
    assert.equal(broken.exitStatus, 1)

    await setForwardingBroken(false)
    const healthy = await fixture.waitForDoctor((doctor) => hasConnectedPaths(doctor, 2, 2))
    for (const service of SERVICES) await fixture.assertClient(service, 'succeeds')
    assert.deepEqual(listProblems(healthy), [])
    assert.equal(healthy.exitStatus, 0, healthy.text)
    const received = await run(['ip', 'netns', 'exec', 'node-2', 'cat', '/sys/class/net/mesh/statistics/rx_packets'])
    assert.ok(Number(received) >= SERVICES.length, 'the replies did not take the tunnel')
  })
}
