// SPDX-License-Identifier: Apache-2.0
/** What the program `connections` reads, under libFuzzer and AddressSanitizer. */
import { encodeDelete, encodeOrder, encodePut } from '../../src/connections/codec.ts'
import { fuzzParser } from './parser.ts'

const put = (family: 'ipv4' | 'ipv6', port: number) =>
  encodePut({ ip: { family, bits: 80n }, port, ask: port === 0 ? [] : [{ family, bits: 2n }] })
const seed = (...records: readonly Buffer[]) => Buffer.concat([encodeOrder('whole'), ...records]).toString('hex')
const COMMIT = encodeOrder('commit')

fuzzParser(
  'connections',
  [
    ['an entry comes and goes', seed(put('ipv6', 80), COMMIT, encodeDelete(put('ipv6', 80)), COMMIT)],
    ['a list that is too long', seed(...[0, 1, 2, 3].map((port) => put('ipv4', port)), COMMIT, encodeOrder('remove'))],
    ['nested attributes', '0c000180 08000100 c0000201'],
  ],
  {
    sources: ['-DMOST_ENTRIES=3', 'src/connections/native/list.c', 'src/connections/native/nftables.c'],
    mostBytes: 1024,
    seconds: 5,
  },
)
