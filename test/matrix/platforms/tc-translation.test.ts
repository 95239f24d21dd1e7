// SPDX-License-Identifier: Apache-2.0
/** Compares `doctor` with a client while tc programs on the probing node translate the Service's address, as Calico's do. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parseIp } from '../../../src/net/ip.ts'
import { LAUNCHER } from '../../framework/apiserver/metallb-process.ts'
import { mention } from '../../framework/mention.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  DoctorFixture,
  defineService,
  hasConnectedPaths,
  listProblems,
  runIn,
  setForwardingBroken,
} from './doctor-fixture.ts'

const WEB = defineService('web', 0, 'Cluster')
const PROBE_ADDRESS = `${LAUNCHER} probe-address ${WEB.address}:80 --for 1`
let fixture: DoctorFixture

before(async () => {
  fixture = await DoctorFixture.create([WEB])
  const program = join(fixture.cluster.getRunDirectory('node-2'), 'translate.o')
  const addresses = [`-DSERVICE=${parseIp(WEB.address)?.bits}u`, `-DPOD=${parseIp(WEB.podIp)?.bits}u`]
  await run([
    'clang-22',
    '-std=gnu23',
    '-O2',
    '-target',
    'bpfel',
    ...addresses,
    '-c',
    join(import.meta.dirname, 'translate.bpf.c'),
    '-o',
    program,
  ])
  await runIn(
    'node-2',
    `tc qdisc add dev eth0 clsact
    for hook in ingress egress; do tc filter add dev eth0 $hook bpf direct-action object-file ${program} section $hook; done`,
  )
  await fixture.start()
})
after(() => fixture.close())

test('the tc programs defeat the probes of a node that is taken for one with IPVS', async () => {
  await runIn('node-2', 'ip link add kube-ipvs0 type bridge')
  await fixture.waitForDoctor((doctor) => hasConnectedPaths(doctor, 0, 1))
  await runIn('node-2', 'ip link delete kube-ipvs0')
})

test('doctor and probe-address agree with a client that connects on an eBPF data plane', async () => {
  await runIn('node-2', 'ip link add bpfin.cali type veth peer name bpfout.cali')
  const healthy = await fixture.waitForDoctor((doctor) => hasConnectedPaths(doctor, 1, 1))
  await fixture.assertClient(WEB, 'succeeds')
  assert.deepEqual(listProblems(healthy), [])
  assert.equal(healthy.exitStatus, 0, healthy.text)
  await runIn('node-2', PROBE_ADDRESS)
})

test('doctor reports a broken Service on an eBPF data plane', async () => {
  await setForwardingBroken(true)
  const broken = await fixture.waitForDoctor((doctor) => hasConnectedPaths(doctor, 0, 1))
  await fixture.assertClient(WEB, 'fails')
  assert.match(listProblems(broken).join('\n'), /^error dataPathFailed [^\n]*Service default\/web$/)
  assert.equal(broken.exitStatus, 1, broken.text)
  await assert.rejects(runIn('node-2', PROBE_ADDRESS), mention('eBPF', 'hide the replies'))
})
