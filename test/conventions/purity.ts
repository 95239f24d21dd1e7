// SPDX-License-Identifier: Apache-2.0
/**
 * Directories of pure decision logic. It receives time and randomness as input, so that the same input always gives the
 * same result.
 */
import { getLayer, parseImports } from './imports.ts'
import { stripComments } from './strip-comments.ts'

const PURE_LAYERS = new Set(['model', 'plan', 'ipam', 'findings', 'lint', 'diagnostics'])
/** Protocol directories, which are pure except for their I/O modules. */
const PROTOCOL_DIRS = ['src/bfd/', 'src/bgp/', 'src/gossip/']
const IO_MODULES = [
  /^src\/bfd\/session(?:-manager|-status)?\.ts$/,
  /^src\/bgp\/(?:session|session-counters|connection)\.ts$/,
  /^src\/gossip\/(?:memberlist|memberlist-options|crypto|dispatcher|probe-runner|push-pull|sender|stream-limiter|timers)\.ts$/,
]
const PURE_FILES = [
  'codec.ts',
  'fsm.ts',
  'timing.ts',
  'rib.ts',
  'claimed-address-table.ts',
  'arp.ts',
  'bfd-mesh-peer-selection.ts',
  'speaker/lifecycle-fsm.ts',
  'join-fsm.ts',
  'failback-fsm.ts',
  'sorted-map.ts',
]
/**
 * Modules that pure code may import. Hashes and checksums are pure; the random functions are rejected
 * separately.
 */
const PURE_MODULES = new Set(['node:assert/strict', 'node:crypto', 'node:util', 'node:zlib', 'valibot'])
const IMPURE =
  /\b(?:Date\.now|new Date\(\)|Math\.random|performance\.now|setTimeout|setInterval|setImmediate|queueMicrotask|process\.|random(?:Bytes|Int|UUID)\b)/g

/** Reports whether a source file must be free of sockets, timers, clocks and randomness. */
export function isPure(path: string): boolean {
  if (!/^src\/.*\.ts$/.test(path) || path.endsWith('.test.ts')) return false
  if (PROTOCOL_DIRS.some((folder) => path.startsWith(folder))) return !IO_MODULES.some((pattern) => pattern.test(path))
  return PURE_LAYERS.has(getLayer(path) ?? '') || PURE_FILES.some((name) => path.endsWith(`/${name}`))
}

/** Returns a message for each impure import or call in a file that `isPure` selects. */
export function checkPurity(_path: string, source: string): string[] {
  const packages = parseImports(source).filter(({ specifier }) => !specifier.startsWith('.'))
  const modules = packages.filter(({ specifier, typeOnly }) => !typeOnly && !PURE_MODULES.has(specifier))
  return [
    ...modules.map(({ specifier }) => `imports ${specifier}: pure code must not perform I/O`),
    ...[...stripComments(source).matchAll(IMPURE)].map(
      ([found]) => `uses ${found}: pure code must receive time and randomness as input`,
    ),
  ]
}
