// Which refused batches a connection forwards, against a stub broker.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACKS_NONE, type BrokerApi, requestContext } from '../../../../src/broker/api.ts'
import { ProduceHandler } from '../../../../src/listeners/native/produce-handler.ts'
import type { ResponseWriter } from '../../../../src/listeners/native/response-writer.ts'
import { topicId } from '../../../../src/model/ids.ts'
import type { Redirect } from '../../../../src/model/topic/redirect.ts'
import { produceFrame } from '../../../../src/wire/native/produce.ts'

/** How often a batch with acks=0 is submitted if its first attempt gets NOT_LEADER. */
function attemptsAfter(redirect: Redirect | undefined): number {
  let attempts = 0
  const produce: BrokerApi['records']['produce'] = (_context, { sink, slot }) => {
    if (++attempts === 1) sink.refused(slot, 'NOT_LEADER', 'moved', redirect)
    else sink.produced(slot, 0, 0)
  }
  const broker = { records: { produce } } as BrokerApi
  const ignore = (): void => {}
  const handler = new ProduceHandler(broker, {} as ResponseWriter, requestContext(), ignore, ignore)
  const slot = {
    topicId: topicId('0'.repeat(32)),
    partition: 0,
    leastKeyHash: 0,
    greatestKeyHash: 0,
    batch: new Uint8Array(100),
  }
  handler.handle(Buffer.concat(produceFrame(1, 1, ACKS_NONE, 1000, [slot])).subarray(4))
  assert.equal(handler.withoutResponse, 0)
  return attempts
}

test('a batch with acks=0 is forwarded after a redirect, but not if it may be stored', () => {
  assert.equal(attemptsAfter({ segment: 1, brokers: [] }), 2)
  assert.equal(attemptsAfter(undefined), 1)
})
