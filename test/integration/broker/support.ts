// One in-memory broker on a real socket.

import type { TopicId } from '../../../src/model/ids.ts'
import type { TopicPolicy } from '../../../src/model/topic/policy.ts'
import { type Running, runBroker } from '../../support/broker/harness.ts'
import { RawClient } from '../../support/broker/raw-client.ts'

/** Also connects a client, which creates the topic `t`. */
export async function runWithTopic(
  policy: Partial<TopicPolicy> = {},
): Promise<Running & { readonly client: RawClient; readonly topic: TopicId }> {
  const running = await runBroker()
  const client = await RawClient.ready(running.port)
  return { ...running, client, topic: await client.createTopic('t', policy) }
}
