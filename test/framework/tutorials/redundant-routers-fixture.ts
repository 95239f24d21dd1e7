// SPDX-License-Identifier: Apache-2.0
/** Test fixture: adds a second router to the network of the BGP tutorial, and joins both routers with VRRP. */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ManagedChildProcess } from '../apiserver/child-process.ts'
import { addHosts } from '../netns/bridge-network.ts'
import { FrrRouter } from '../routers/frr.ts'
import type { ReaderCluster } from './start-fixture.ts'

const SECOND_ROUTER = {
  name: 'router-2',
  address: '192.168.1.2',
  mac: '02:00:00:00:00:02',
  loopbackAddresses: [],
  routes: [],
  sysctls: { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 },
}
/** The gateway addresses that the routers share. */
const NODE_GATEWAY = '192.168.1.3'
const CLIENT_GATEWAY = '198.51.100.1'
const CLIENT_ADDRESS = '198.51.100.100'

/**
 * Starts `router-2` with the tutorial's configuration, and keepalived on both routers, where `router` is the master. The
 * client then uses an address of another subnet for the routed pool, so that the replies pass through a router too.
 * Returns the keepalived processes.
 */
export async function startRedundantRouters({ cluster, shell }: ReaderCluster): Promise<ManagedChildProcess[]> {
  const [host] = await addHosts([SECOND_ROUTER])
  assert(host)
  const directory = join(cluster.directory, 'frr-2')
  mkdirSync(directory)

  const configuration = readFileSync(join(shell.directory, 'frr.conf'), 'utf8')
    .replace('router-id 192.168.1.1', `router-id ${SECOND_ROUTER.address}`)
    .replace(' bgp listen', ' neighbor nodes bfd\n bgp listen')
  await new FrrRouter({ host, directory, name: host.name }, ['zebra', 'bfdd']).startWithConfigText(configuration)

  await shell.runOrFail(`ip address add ${CLIENT_ADDRESS}/24 dev eth0`)
  await shell.runOrFail(`ip route add 203.0.113.0/24 via ${CLIENT_GATEWAY} src ${CLIENT_ADDRESS}`)
  for (const node of cluster.nodes) await node.host.run(['ip', 'route', 'add', CLIENT_ADDRESS, 'via', NODE_GATEWAY])

  return [startKeepalived(cluster.directory, 'router', 200), startKeepalived(cluster.directory, host.name, 100)]
}

function startKeepalived(directory: string, router: string, priority: number): ManagedChildProcess {
  const prefix = join(directory, `keepalived-${router}`)
  const configuration = `vrrp_instance gateways {
  interface eth0
  virtual_router_id 1
  priority ${priority}
  virtual_ipaddress {
    ${NODE_GATEWAY}/24
    ${CLIENT_GATEWAY}/24
  }
}
`
  writeFileSync(`${prefix}.conf`, configuration)

  const files = [`--use-file=${prefix}.conf`, `--pid=${prefix}.pid`, `--vrrp_pid=${prefix}-vrrp.pid`]
  const command = ['ip', 'netns', 'exec', router, 'keepalived', '--vrrp', '--dont-fork', '--log-console', ...files]
  return new ManagedChildProcess(`keepalived of ${router}`, command, `${prefix}.log`)
}
