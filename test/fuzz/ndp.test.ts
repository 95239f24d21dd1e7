// SPDX-License-Identifier: Apache-2.0
/** Fuzzes the C parser for neighbor discovery (NDP) with libFuzzer and AddressSanitizer, starting from named seeds. */
import { defineParserFuzzTests } from './libfuzzer-harness.ts'

/**
 * An address table with 2001:db8::1 on all interfaces, followed by flags: 1 marks a frame for another host, and 2 makes
 * the fuzz target fix the checksum.
 */
const TABLE = '01 01 08 00'
const TABLE_FIX_CHECKSUM = '01 01 08 02'
const TABLE_OTHER_HOST = '01 01 08 03'

const SERVICE_ADDRESS = '20010db8000000000000000000000001'
const SOLICITED_NODE_GROUP = 'ff0200000000000000000001ff000001'
const CLIENT_ADDRESS = '20010db8000000000000000000000099'
const UNSPECIFIED_ADDRESS = '00'.repeat(16)
/**
 * Returns a frame in hex: Ethernet header, IPv6 header, ICMPv6 up to the target address, and options. The checksum is
 * left at zero.
 */
const buildFrame = (parts: {
  to?: string
  ip?: string
  from?: string
  icmp?: string
  target?: string
  options?: string
}) =>
  `${parts.to ?? '3333ff000001'} 020000000001 86dd ${parts.ip ?? '60000000 0020 3a ff'} ${parts.from ?? CLIENT_ADDRESS} ` +
  `${parts.icmp ?? `${SOLICITED_NODE_GROUP} 87 00 0000 00000000`} ${parts.target ?? SERVICE_ADDRESS} ${parts.options ?? '01 01 020000000001'}`
const SOLICITATION = buildFrame({})
const ADVERTISEMENT = buildFrame({
  to: '333300000001',
  icmp: 'ff020000000000000000000000000001 88 00 0000 20000000',
  options: '02 01 020000000001',
})

/** Seed frames. Add a row for every crash that fuzzing finds. */
const SEEDS: [string, string][] = [
  ['solicitation', `${TABLE_FIX_CHECKSUM} ${SOLICITATION}`],
  ['wrong checksum', `${TABLE} ${SOLICITATION}`],
  ['solicitation with padding', `${TABLE_FIX_CHECKSUM} ${SOLICITATION} ${'00'.repeat(9)}`],
  [
    'unicast to the local MAC address',
    `${TABLE_FIX_CHECKSUM} ${buildFrame({ to: '02000000000a', icmp: `${SERVICE_ADDRESS} 87 00 0000 00000000` })}`,
  ],
  ['solicitation from a VLAN whose tag the kernel stripped', `${TABLE_OTHER_HOST} ${SOLICITATION}`],
  [
    'probe',
    `${TABLE_FIX_CHECKSUM} ${buildFrame({ from: UNSPECIFIED_ADDRESS, ip: '60000000 0018 3a ff', options: '' })}`,
  ],
  ['probe with a source option', `${TABLE_FIX_CHECKSUM} ${buildFrame({ from: UNSPECIFIED_ADDRESS })}`],
  [
    'multicast group that does not match the target',
    `${TABLE_FIX_CHECKSUM} ${buildFrame({ icmp: `${SOLICITED_NODE_GROUP.slice(0, -2)}02 87 00 0000 00000000` })}`,
  ],
  ['hop limit 254', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 0020 3a fe' })}`],
  ['option length 0', `${TABLE_FIX_CHECKSUM} ${buildFrame({ options: '01 00 020000000001' })}`],
  ['option past the end', `${TABLE_FIX_CHECKSUM} ${buildFrame({ options: '01 02 020000000001' })}`],
  ['option of 255 units', `${TABLE_FIX_CHECKSUM} ${buildFrame({ options: '01 ff 020000000001' })}`],
  ['option of one byte', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 0019 3a ff', options: '01' })}`],
  [
    'unknown option first',
    `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 0028 3a ff', options: '0e01010203040506 0101020000000001' })}`,
  ],
  ['multicast in the option', `${TABLE_FIX_CHECKSUM} ${buildFrame({ options: '01 01 330000000001' })}`],
  ['payload length 0', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 0000 3a ff' })}`],
  ['payload length ffff', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 ffff 3a ff' })}`],
  ['payload one byte too long', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 0021 3a ff' })}`],
  ['odd payload', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 0021 3a ff' })} 00`],
  ['multicast target', `${TABLE_FIX_CHECKSUM} ${buildFrame({ target: SOLICITED_NODE_GROUP })}`],
  ['code 1', `${TABLE_FIX_CHECKSUM} ${buildFrame({ icmp: `${SOLICITED_NODE_GROUP} 87 01 0000 00000000` })}`],
  [
    'router advertisement',
    `${TABLE_FIX_CHECKSUM} ${buildFrame({ icmp: `${SOLICITED_NODE_GROUP} 86 00 0000 00000000` })}`,
  ],
  ['advertisement', `${TABLE_FIX_CHECKSUM} ${ADVERTISEMENT}`],
  ['solicited advertisement to all nodes', `${TABLE_FIX_CHECKSUM} ${ADVERTISEMENT.replace('20000000', '60000000')}`],
  [
    'advertisement without an option',
    `${TABLE_FIX_CHECKSUM} ${ADVERTISEMENT.replace('0020 3a', '0018 3a').slice(0, -19)}`,
  ],
  ['solicitation from the Service address', `${TABLE_FIX_CHECKSUM} ${buildFrame({ from: SERVICE_ADDRESS })}`],
  ['IP version 4 in an IPv6 frame', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '40000000 0020 3a ff' })}`],
  ['hop-by-hop options', `${TABLE_FIX_CHECKSUM} ${buildFrame({ ip: '60000000 0020 00 ff' })}`],
  ['VLAN tag', `${TABLE_FIX_CHECKSUM} ${SOLICITATION.replace('86dd', '8100 0005 86dd')}`],
  ['empty frame', TABLE_FIX_CHECKSUM],
  ['address on another interface', `01 01 10 02 ${SOLICITATION}`],
  ['interfaces past the end of the list', `01 01 f3 02 ${SOLICITATION}`],
  ['address twice in the table', `02 01 08 00 08 02 ${SOLICITATION}`],
  ['empty table', `00 02 ${SOLICITATION}`],
]

defineParserFuzzTests('ndp', SEEDS)
