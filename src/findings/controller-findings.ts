// SPDX-License-Identifier: Apache-2.0
/** Lists the topics under which the leading controller publishes finished findings. Each topic is one doctor check. */
import * as v from 'valibot'
import { boundedList, RawText, type Schema } from '../model/schema.ts'
import { adoptFindingCode, type Finding, type ObjectLabel } from './finding.ts'
import { filterSuggestedCommand } from './speaker-findings.ts'

/**
 * `passed` and `failed` are the summaries of a check. A check is listed once the controller has published its topic.
 */
export const CONTROLLER_TOPICS = [
  {
    topic: 'defaultPool',
    group: 'configuration',
    subject: 'Default pool',
    passed: 'matches --addresses',
    failed: 'differs from --addresses',
  },
  {
    topic: 'deadNodes',
    group: 'nodes',
    subject: 'Pod marking',
    passed: "a dead node's Pods would leave their Services",
    failed: 'a node is silent or cannot be checked',
  },
] as const

export type ControllerTopic = (typeof CONTROLLER_TOPICS)[number]['topic']

/** The fields of a finding that the controller's report carries. */
export type ControllerFinding = Pick<Finding, 'code' | 'severity' | 'message' | 'fix' | 'concerns'>

/** All current findings of one topic. */
export type TopicFindings = Readonly<{ topic: ControllerTopic; findings: readonly ControllerFinding[] }>

export const MAX_FINDINGS_PER_TOPIC = 100
const MAX_TEXT_CHARS = 1000
const MAX_OBJECTS_PER_FINDING = 10
const OBJECT_LABEL = /^[A-Z]\w{1,62} \w[\w./-]{0,316}$/

const Text = v.pipe(
  RawText,
  v.transform((text) => text.slice(0, MAX_TEXT_CHARS)),
)

const ReportedFinding = v.pipe(
  v.object({
    code: v.pipe(v.string(), v.regex(/^[a-z]\w{1,63}$/), v.transform(adoptFindingCode)),
    severity: v.picklist(['error', 'warning', 'note']),
    message: Text,
    fix: Text,
    concerns: boundedList(
      v.custom<ObjectLabel>((label) => typeof label === 'string' && OBJECT_LABEL.test(label)),
      MAX_OBJECTS_PER_FINDING,
    ),
  }),
  v.transform((finding) => ({ ...finding, fix: filterSuggestedCommand(finding.code, finding.fix) })),
)

/** Parses one topic of the controller's report, and drops the commands that are not on the allowlist. */
export const TopicFindingsSchema: Schema<TopicFindings> = v.object({
  topic: v.picklist(CONTROLLER_TOPICS.map(({ topic }) => topic)),
  findings: boundedList(ReportedFinding, MAX_FINDINGS_PER_TOPIC),
})
