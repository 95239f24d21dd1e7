# SPDX-License-Identifier: Apache-2.0
{{- if .Values.native }}
# A minimal BGP speaker (RFC 4271) for /32 routes, which the speaker's process imports. Like MetalLB's native mode, it
# sends with the default TTL, and logs sessionUp as soon as it has the router's OPEN.
apiVersion: v1
kind: ConfigMap
metadata: {name: native-bgp}
data:
  bgp.mjs: |
    import { connect } from 'node:net'
    const [OPEN, UPDATE, KEEPALIVE] = [1, 2, 4]
    const ASN = [64500 >> 8, 64500 & 255]
    const logsInfo = process.argv.includes('--log-level=info')
    const toBytes = (address) => address.split('.').map((part) => parseInt(part))
    const encode = (type, body = []) => Buffer.from([...Array(16).fill(255), 0, 19 + body.length, type, ...body])
    const self = toBytes(process.env.METALLB_ML_BIND_ADDR)
    const [origin, asPath, nextHop] = [[64, 1, 1, 0], [64, 2, 4, 2, 1, ...ASN], [64, 3, 4, ...self]]
    const attributes = [...origin, ...asPath, ...nextHop]
    const prefixes = {{ toJson .Values.routes }}.flatMap((route) => [32, ...toBytes(route)])
    function dial(peer) {
      const log = (fields) => console.log(JSON.stringify({ ...fields, peer, ts: new Date() }))
      const socket = connect({ host: peer, port: 179, timeout: 3000 }).unref()
      let keepalives
      socket.write(encode(OPEN, [4, ...ASN, 0, 90, ...self, 8, 2, 6, 1, 4, 0, 1, 0, 1])) // with the capability IPv4 unicast
      socket.on('timeout', () => socket.destroy()).on('error', () => {})
      socket.once('data', (message) => {
        if (message[18] !== OPEN) return socket.destroy()
        socket.setTimeout(0).write(encode(KEEPALIVE))
        socket.write(encode(UPDATE, [0, 0, 0, attributes.length, ...attributes, ...prefixes]))
        keepalives = setInterval(() => socket.write(encode(KEEPALIVE)), 1000).unref()
        if (logsInfo) log({ level: 'info', event: 'sessionUp' })
      })
      socket.on('close', () => {
        clearInterval(keepalives)
        log(keepalives ? { level: 'warn', event: 'sessionDown' } : { level: 'error', op: 'connect' })
        setTimeout(dial, 1000, peer).unref()
      })
    }
    for (const router of {{ toJson .Values.routers }}) dial(router)
{{- end }}
