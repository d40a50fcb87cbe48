// Takes a split or merge to the topic's coordinator, for a caller that cannot follow a redirect.

import * as s from '../../base/schema.ts'
import { FEATURE_LEVEL_2 } from '../../model/cluster/versions.ts'
import { RESIZE_REQUEST, type ResizeRequest } from '../../model/topic/resize.ts'
import { Router } from '../forwarding/router.ts'
import { recordedLevel, requireFeatureLevel } from '../metadata/feature-level.ts'
import type { ServiceDeps } from './dependencies.ts'
import { findFresh } from './topic-lookup.ts'

const TIMEOUT_MS = 30_000
const REQUIREMENT = { feature: 'splitting or merging this topic over HTTP', level: FEATURE_LEVEL_2 }

const RESIZE = {
  name: 'ranges.resize',
  request: s.struct({ topic: s.text, request: RESIZE_REQUEST }),
  response: s.list(s.u32),
}

type Resize = (topic: string, request: ResizeRequest) => Promise<readonly number[]>

/** `resize` must be idempotent, and reject with NOT_LEADER naming the coordinator. */
export function forwardedResize({ calls, metadata, ports }: ServiceDeps, resize: Resize): Resize {
  calls.register(RESIZE, ({ topic, request }) => resize(topic, request))
  const router = new Router(calls, ports.clock)
  return async (topic, request) => {
    // The router would retry an unknown topic until its deadline.
    await findFresh(metadata, { name: topic })
    return await router.run({
      what: `the ${request.kind} in topic ${topic}`,
      timeoutMs: TIMEOUT_MS,
      candidates: () => [calls.nodeId],
      attempt(node, timeoutMs) {
        if (recordedLevel(metadata, node) < FEATURE_LEVEL_2)
          requireFeatureLevel(metadata, REQUIREMENT)
        return calls.call(node, RESIZE, { topic, request }, timeoutMs)
      },
    })
  }
}
