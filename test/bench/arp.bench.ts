// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the ARP fast path with the kernel's ARP responder, alternating within one run. Results are medians of rounds
 * of requests sent 0.2 ms apart over a veth pair, with client and responder on one machine. The kernel replies inside
 * the client's system call and never wakes a thread, whereas most of the fast path's latency is the scheduler waking
 * its thread. That cost depends on the machine, so the threshold for the median is relative to arp-control.c, which
 * pays it too (docs/dev/arp-latency.md).
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { inNamespace } from '../lab/wire-namespace.ts'
import type { Measured } from './arp-scene.ts'
import type { Figure } from './figure.ts'

const microseconds = (ns: number) => `${(ns / 1000).toFixed(1)} µs`

const against = (a: number, b: number) => `${microseconds(a)} against the kernel's ${microseconds(b)}`

const inHand = (a: number, b: number) => `${against(a, b)}, from the request until the blocked client has the reply`

export async function bench(): Promise<Figure[]> {
  const [program, args] = inNamespace([process.execPath, join(import.meta.dirname, 'arp-scene.ts')])
  const { stdout } = await promisify(execFile)(program, args, { timeout: 180_000 })
  const measured: Measured = JSON.parse(stdout)
  const { sameCpu, otherCpu, unpinned, whileBusy } = measured
  const { kernel, control, ours } = unpinned
  return [
    {
      name: 'ARP reply, p50, against a minimal C responder on the same CPU',
      value: sameCpu.ours.p50 / sameCpu.control.p50,
      unit: '',
      bound: 1.5,
      note: `${microseconds(sameCpu.ours.p50)} against ${microseconds(sameCpu.control.p50)}`,
    },
    {
      name: 'ARP reply, p50, against a minimal C responder, from another CPU',
      value: otherCpu.ours.p50 / otherCpu.control.p50,
      unit: '',
      bound: null,
      note: `${microseconds(otherCpu.ours.p50)} against ${microseconds(otherCpu.control.p50)}; the kernel needs ${microseconds(otherCpu.kernel.p50)}`,
    },
    {
      name: 'ARP reply, p50, against the kernel',
      value: ours.p50 / kernel.p50,
      unit: '',
      bound: null,
      note: inHand(ours.p50, kernel.p50),
    },
    {
      name: 'ARP reply of a minimal C responder, p50, against the kernel',
      value: control.p50 / kernel.p50,
      unit: '',
      bound: null,
      note: inHand(control.p50, kernel.p50),
    },
    {
      name: 'ARP reply, p50, without the wake-up of the client',
      value: ours.p50Arrival / kernel.p50Arrival,
      unit: '',
      bound: null,
      note: `${against(ours.p50Arrival, kernel.p50Arrival)}, until the kernel's receive timestamp of the reply`,
    },
    {
      name: 'ARP reply, p99, while the main thread parses 10 MB of JSON',
      value: whileBusy.ours.p99 / whileBusy.kernel.p99,
      unit: '',
      bound: 10,
      note: inHand(whileBusy.ours.p99, whileBusy.kernel.p99),
    },
    { name: 'ARP: share of 20,000 requests/s left unanswered', value: measured.unansweredShare, unit: '', bound: 0 },
    {
      name: 'ARP: cost of other traffic, 100,000 packets/s',
      value: 100 * measured.noiseShareOfCore,
      unit: '% of a core',
      bound: 1,
      note: `${Math.round(measured.noisePerSecond)} packets/s were sent`,
    },
    { name: 'ARP: one changed address among 10,000, table and filter', value: measured.updateMs, unit: 'ms', bound: 1 },
  ]
}
