// SPDX-License-Identifier: Apache-2.0
/** Repeats the tests of connection retry with kube-proxy in iptables mode. */
import '../../../framework/netns/enter-sandbox.ts'

process.env['METALLB_PROXY_MODE'] = 'iptables'
await import('./connection-retry.long.test.ts')
