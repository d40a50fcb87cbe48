import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ByteWriter } from '../../../../src/base/cursor.ts'
import { LENGTH_BYTES } from '../../../../src/model/frame-reader.ts'
import type { TopicView } from '../../../../src/model/topic/metadata.ts'
import {
  DESCRIBE_BYTES_MAX,
  DESCRIBE_TOPICS_MAX,
  describeTopics,
} from '../../../../src/wire/native/describe-topics.ts'
import {
  readRequest,
  readResponse,
  requestFrame,
  responseFrame,
} from '../../../../src/wire/native/header.ts'
import {
  briefTopicView,
  TOPIC_VIEW,
  topicViewBytesMax,
} from '../../../../src/wire/native/topic-view.ts'
import { fc } from '../../../support/fast-check.ts'
import { plain, topicArbitrary } from '../../../support/wire/native/messages.ts'

function answer(response: Parameters<typeof describeTopics.response.write>[1]): {
  readonly bytes: number
  readonly topics: readonly { readonly topic?: TopicView; readonly brief?: boolean }[]
} {
  const frame = responseFrame(describeTopics, 1, response)
  const { topics } = readResponse(describeTopics, frame.subarray(LENGTH_BYTES))
  return { bytes: frame.length, topics: topics.map((t) => ('topic' in t ? t : {})) }
}

/** A topic that has lived long: many segments, each with an offset for each of many partitions. */
function longLived(segments: number): TopicView {
  const [sample] = fc.sample(topicArbitrary, { numRuns: 1, seed: 7 })
  assert.ok(sample !== undefined)
  return {
    ...sample,
    logStartOffsets: Array.from({ length: 1000 }, () => 5),
    ranges: [
      {
        range: 0,
        state: 'active',
        firstPartition: 0,
        endPartition: 1000,
        parents: [],
        children: [],
        segments: Array.from({ length: segments }, (_, i) => ({
          segment: i + 1,
          state: 'open',
          replicas: [],
          firstOffsets: Array.from({ length: 1000 }, () => i),
          openedAtMs: i,
          digest: '',
        })),
      },
    ],
  }
}

describe('a topic description', () => {
  it('in brief form has only the newest segment of each range and no log start offsets', () => {
    fc.assert(
      fc.property(topicArbitrary, (topic) => {
        const [only] = answer({ topics: [{ topic, brief: true }] }).topics
        assert.equal(only?.brief, true)
        assert.deepEqual(plain(only.topic), plain(briefTopicView(topic)))
        assert.deepEqual(only.topic?.logStartOffsets, [])
        for (const [i, range] of (only.topic?.ranges ?? []).entries()) {
          const whole = topic.ranges[i]?.segments ?? []
          assert.equal(range.segments.length, Math.min(1, whole.length))
          assert.deepEqual(range.segments[0]?.replicas, whole.at(-1)?.replicas)
        }
      }),
      { numRuns: 40 },
    )
  })

  it('never exceeds a frame: topics that do not fit are abbreviated and flagged', () => {
    const topic = longLived(1500)
    const { bytes, topics } = answer({ topics: [{ topic }, { topic }, { topic }] })
    assert.ok(bytes < DESCRIBE_BYTES_MAX + 3 * 4096, `${bytes} bytes`)
    assert.deepEqual(
      topics.map((t) => t.brief),
      [false, true, true],
    )
  })

  it('does not exceed its size estimate', () => {
    fc.assert(
      fc.property(topicArbitrary, (topic) => {
        const w = new ByteWriter()
        TOPIC_VIEW.write(w, topic)
        assert.ok(w.size <= topicViewBytesMax(topic))
      }),
    )
  })

  it('can carry an error for a name of the maximum string length', () => {
    const name = 'x'.repeat(0xffff)
    const frame = responseFrame(describeTopics, 1, {
      topics: [{ error: 'UNKNOWN_TOPIC', message: `there is no topic '${name}'`, name }],
    })
    const [only] = readResponse(describeTopics, frame.subarray(LENGTH_BYTES)).topics
    assert.ok(only !== undefined && 'error' in only && only.name === name)
  })

  it('request is refused if it names too many topics', () => {
    const names = Array.from({ length: DESCRIBE_TOPICS_MAX + 1 }, (_, i) => `t${i}`)
    const ask = (count: number): Uint8Array =>
      requestFrame(describeTopics, 1, 1, { brief: false, names: names.slice(0, count) }).subarray(
        LENGTH_BYTES,
      )
    readRequest(describeTopics, ask(DESCRIBE_TOPICS_MAX))
    assert.throws(() => readRequest(describeTopics, ask(DESCRIBE_TOPICS_MAX + 1)), {
      code: 'MALFORMED_REQUEST',
    })
  })
})
