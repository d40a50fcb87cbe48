import assert from 'node:assert/strict'
import { test } from 'node:test'
import { catalogOf } from '../../../../src/broker/metadata/catalog.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import { createTopic, node, placement, policy, run, topic } from '../../../support/metadata.ts'

test("a broker's catalog lists only the segments of which it is a replica", () => {
  const state = emptyState()
  const placed = [placement('', [node(1), node(2)])]
  assert.ok(
    run(state, createTopic({ policy: policy({ replicationFactor: 2 }), placement: placed })).ok,
  )
  const segmentsOn = (number: number) =>
    [...catalogOf(state.topics, node(number)).segments()].length
  assert.deepEqual([1, 2, 3].map(segmentsOn), [1, 1, 0])
  assert.equal(catalogOf(state.topics, node(3)).topicName(topic(1)), 'events')
})
