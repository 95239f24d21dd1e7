// SPDX-License-Identifier: Apache-2.0
/**
 * Script that sends one router advertisement on eth0, which makes the address in its first argument a default router.
 */
import assert from 'node:assert/strict'
import { parseIp } from '../../../src/net/ip.ts'
import { encodeIpToBytes, IPV6_UNSPECIFIED } from '../../../src/net/ip-bytes.ts'
import { encodeRouterMessage } from '../../../src/net/router-advertisement.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { loadNativeAddon } from '../../../src/os/native-addon.ts'

const toBytes = (address = '') => encodeIpToBytes(parseIp(address) ?? IPV6_UNSPECIFIED)
const [native, links] = [loadNativeAddon(), startLinkMonitor()]
const link = links.list().find(({ name }) => name === 'eth0')
assert.ok(link)
const handle = native.routersOpen(link.index, new TextEncoder().encode(link.name), () => {})
assert.ok(typeof handle !== 'number')
const message = encodeRouterMessage({ type: 'advertisement', lifetimeS: 1800, linkLayer: link.mac })
native.routersSend(handle, toBytes(process.argv[2]), toBytes('ff02::1'), message)
native.routersClose(handle)
links.close()
