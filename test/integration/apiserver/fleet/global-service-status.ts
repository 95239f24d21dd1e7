// SPDX-License-Identifier: Apache-2.0
/** Compares the status of a GlobalService with what a test expects, without depending on the wording of its message. */
import { isDeepStrictEqual } from 'node:util'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'

export type ExpectedStatus = Readonly<{
  /** The clusters that receive traffic, in alphabetical order. */
  traffic: readonly string[]
  /** The clusters that could take over, in order of preference. The default is none. */
  standby?: readonly string[]
  /** The facts of the message. It also says which clusters are healthy, and why the others do not serve. */
  message: RegExp
}>

export function hasStatus(object: unknown, { traffic, standby = [], message }: ExpectedStatus): boolean {
  const actualTraffic = getNestedString(object, 'status', 'traffic').split(',').filter(Boolean)

  return (
    isDeepStrictEqual(actualTraffic.toSorted(), traffic) &&
    isDeepStrictEqual(getNestedList(object, 'status', 'standby'), standby) &&
    message.test(getNestedString(object, 'status', 'message'))
  )
}

export function formatExpectedStatus({ traffic, standby = [], message }: ExpectedStatus): string {
  return `traffic [${traffic.join()}], standby [${standby.join()}] and the message ${message}`
}
