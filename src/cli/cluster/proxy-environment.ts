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
  // A URL has brackets around an IPv6 address.
  const host = server.hostname.replace(/^\[(.*)\]$/, '$1')

  const [, network = '', prefixBits] = /^(.*)\/(\d+)$/.exec(entry) ?? []
  const isCidr = prefixBits !== undefined
  if (isCidr) return isInNetwork(host, network, Number(prefixBits))

  const { name, port } = splitHostPort(entry)
  const serverPort = server.port || (server.protocol === 'https:' ? '443' : '80')
  if (name === '') return false
  if (port && port !== serverPort) return false

  // An address is compared as a network of one host, because an IPv6 address has several spellings.
  const ipVersion = isIP(name)
  const isAddress = ipVersion !== 0
  if (isAddress) return isInNetwork(host, name, getAddressBits(ipVersion))

  // `.example.com` and `*.example.com` match only subdomains, while `example.com` also matches itself.
  const domain = name.replace(/^\*\./, '.')
  return domain.startsWith('.') ? host.endsWith(domain) : host === domain || host.endsWith(`.${domain}`)
}

/** Splits `[IPv6]`, `[IPv6]:port` or `host:port`. Any other entry is a name without a port. */
function splitHostPort(entry: string): Readonly<{ name: string; port: string | undefined }> {
  const match = /^\[(.*)\](?::(\d+))?$/.exec(entry) ?? /^([^:]*):(\d+)$/.exec(entry)
  return { name: match?.[1] ?? entry, port: match?.[2] }
}

function getAddressBits(ipVersion: number): number {
  return ipVersion === 4 ? 32 : 128
}

function isInNetwork(host: string, network: string, prefixBits: number): boolean {
  const version = isIP(network)
  if (version === 0 || version !== isIP(host) || prefixBits > getAddressBits(version)) return false

  const family = version === 4 ? 'ipv4' : 'ipv6'
  const list = new BlockList()
  list.addSubnet(network, prefixBits, family)
  return list.check(host, family)
}
