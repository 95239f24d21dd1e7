// SPDX-License-Identifier: Apache-2.0
/** Selects the proxy for an API server from HTTPS_PROXY, HTTP_PROXY and NO_PROXY, as kubectl does. */
import { BlockList, isIP } from 'node:net'

const NEVER_PROXIED = ['localhost', '127.0.0.0/8', '::1/128']

/** Returns the URL of the proxy through which `server` is reached, or undefined for a direct connection. */
export function findProxyUrl(server: URL, env: NodeJS.ProcessEnv): string | undefined {
  const getVariable = (name: string): string => env[name] || env[name.toLowerCase()] || ''
  const proxy = getVariable(server.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY')
  const exclusions = [...NEVER_PROXIED, ...getVariable('NO_PROXY').toLowerCase().split(',')]

  if (proxy === '' || exclusions.some((entry) => isExcluded(server, entry.trim()))) return undefined
  return proxy.includes('://') ? proxy : `http://${proxy}`
}

/** Evaluates one entry of NO_PROXY: `*`, a CIDR, or an IP address or domain with an optional port. */
function isExcluded(server: URL, entry: string): boolean {
  if (entry === '*') return true
  const host = server.hostname.replace(/^\[(.*)\]$/, '$1')
  const [, network = '', bits] = /^(.*)\/(\d+)$/.exec(entry) ?? []
  if (bits !== undefined) return isInNetwork(host, network, Number(bits))
  const [, name = entry, port] = /^\[(.*)\](?::(\d+))?$/.exec(entry) ?? /^([^:]*):(\d+)$/.exec(entry) ?? []
  if (name === '' || (port && port !== (server.port || (server.protocol === 'https:' ? '443' : '80')))) return false
  if (isIP(name) !== 0) return isInNetwork(host, name, isIP(name) === 4 ? 32 : 128)
  const domain = name.replace(/^\*\./, '.')
  return domain.startsWith('.') ? host.endsWith(domain) : host === domain || host.endsWith(`.${domain}`)
}

function isInNetwork(host: string, network: string, prefixBits: number): boolean {
  const version = isIP(network)
  if (version === 0 || version !== isIP(host) || prefixBits > (version === 4 ? 32 : 128)) return false

  const family = version === 4 ? 'ipv4' : 'ipv6'
  const list = new BlockList()
  list.addSubnet(network, prefixBits, family)
  return list.check(host, family)
}
