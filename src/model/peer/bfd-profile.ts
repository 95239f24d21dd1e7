// SPDX-License-Identifier: Apache-2.0
import type { KubeObject } from '../../lib/kube-object.ts'
import type { BFDProfileSpec } from '../resources.generated.ts'

/**
 * A parsed BFDProfile. A null field uses the BFD engine's default: 300 ms receive and transmit intervals, multiplier 3,
 * and a 50 ms echo interval.
 */
export type BfdProfile = Readonly<{
  name: string
  receiveMs: number | null
  transmitMs: number | null
  echoMs: number | null
  detectMultiplier: number | null
  minimumTtl: number | null
  echoMode: boolean
  passiveMode: boolean
  strictStart: boolean
}>

/** Parses a BFDProfile. The CRD schema has already validated its value ranges. */
export function parseBfdProfile(object: KubeObject): BfdProfile {
  const spec = (object.spec ?? {}) as BFDProfileSpec
  return {
    name: object.metadata.name,
    receiveMs: spec.receiveInterval ?? null,
    transmitMs: spec.transmitInterval ?? null,
    echoMs: spec.echoInterval ?? null,
    detectMultiplier: spec.detectMultiplier ?? null,
    minimumTtl: spec.minimumTtl ?? null,
    echoMode: spec.echoMode ?? false,
    passiveMode: spec.passiveMode ?? false,
    strictStart: spec.strictStart ?? false,
  }
}
