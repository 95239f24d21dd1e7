// SPDX-License-Identifier: Apache-2.0
/** Fake Kubernetes API client with scripted responses, for testing how callers handle them. */
import { type KubeApi, KubeFault, type KubeFaultCode, type KubeRequest } from '../../src/kube/api.ts'

const STATUS: Readonly<Partial<Record<KubeFaultCode, number>>> = {
  notFound: 404,
  alreadyExists: 409,
  conflict: 409,
  throttled: 429,
  forbidden: 403,
  invalid: 422,
  unavailable: 503,
}

export class ScriptedApi implements KubeApi {
  readonly requests: KubeRequest[] = []
  /** Responses to the next requests, in order. Once they run out, the response is `{}`. */
  readonly answers: (KubeFault | object)[] = []

  request(request: KubeRequest): Promise<unknown> {
    this.requests.push(request)
    const answer = this.answers.shift() ?? {}
    return answer instanceof KubeFault ? Promise.reject(answer) : Promise.resolve(answer)
  }

  async *stream(): AsyncGenerator<Buffer> {}

  close(): void {}
}

/** Creates an API error like those that the real client throws. */
export function refused(code: KubeFaultCode, retryAfterMs: number | null = null): KubeFault {
  return new KubeFault({ code, status: STATUS[code] ?? 0, retryAfterMs }, code)
}
