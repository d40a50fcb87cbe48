// The replicated metadata state machine. `apply` updates the state in place and is deterministic,
// so every replica gets the same result. A command whose preconditions fail is refused. This file
// dispatches to the command handlers in its sibling files.

import { assert, unreachable } from '../../base/assert.ts'
import type { TopicId } from '../../model/ids.ts'
import { alterAccess, bootstrapAdmin, emptyAccess } from './access.ts'
import {
  addNode,
  addNumberedNode,
  alterConfig,
  drainNode,
  FIRST_NODE_NUMBER,
  foundCluster,
  recordClock,
  setNodeProfile,
  setNodeRole,
  setVoters,
} from './cluster.ts'
import type { Command, CommandOf, Result, Step } from './commands.ts'
import { abortCompaction, beginCompaction, commitCompaction } from './compaction.ts'
import { dropEmptySegments } from './empty-segments.ts'
import { setSupportedLevel } from './features.ts'
import { alterGroupConfig } from './group-configs.ts'
import { separatePartitions } from './own-ranges.ts'
import { endRemoval } from './pending-removals.ts'
import { mergeRange, splitRange } from './ranges.ts'
import { declareLost, recoverTopic, resumeCollection } from './recovery/commands.ts'
import { dropReservation, releaseTopic, reserveTopic } from './reservations.ts'
import { lockRestarts, unlockRestarts } from './restart-lock.ts'
import { replicateSegments } from './restored-segments.ts'
import { dropSegments, setLogStart } from './retention.ts'
import {
  cancelEnd,
  forceEnd,
  markLeaderAcks,
  reassignSegment,
  rollSegment,
  settleSegment,
} from './segments.ts'
import { refuse } from './topic.ts'
import { addPartitions, alterTopic, createTopic, deleteTopic } from './topics.ts'
import type { MetadataState, Topic } from './types.ts'
import {
  countCollection,
  forgetUploads,
  offloadSegments,
  recordUpload,
  restoreTopic,
  setObjectStore,
} from './uploads.ts'

/** The largest producer id block. 2^53 ids allow nine billion such blocks. */
const PRODUCER_IDS_MAX = 1_000_000
/** Producer id 0 is reserved, because it looks like an unset field. */
const FIRST_PRODUCER_ID = 1

export interface Applied {
  readonly result: Result
  /** Topics that were created, changed or deleted. */
  readonly changed: readonly TopicId[]
}

const NO_TOPICS: readonly TopicId[] = []

export function emptyState(): MetadataState {
  return {
    topics: new Map(),
    topicsByName: new Map(),
    reservations: new Map(),
    deletedEpoch: 0,
    nextProducerId: FIRST_PRODUCER_ID,
    cluster: undefined,
    nodes: new Map(),
    access: emptyAccess(),
    groupConfigs: new Map(),
    nextNodeNumber: FIRST_NODE_NUMBER,
    appliedIndex: 0,
  }
}

export function apply(state: MetadataState, command: Command, index: number): Applied {
  assert(index > state.appliedIndex, `command ${index} comes after ${state.appliedIndex}`)
  state.appliedIndex = index
  const step = stepOf(state, command)
  if (step.deleted !== undefined) return forget(state, step.result, step.deleted)
  if (step.topic === undefined) return { result: step.result, changed: NO_TOPICS }
  putTopic(state, step.topic)
  dropReservation(state, step.topic.name)
  return { result: step.result, changed: [step.topic.topicId] }
}

export function putTopic(state: MetadataState, topic: Topic): void {
  state.topics.set(topic.topicId, topic)
  state.topicsByName.set(topic.name, topic)
}

function forget(state: MetadataState, result: Result, topicId: TopicId): Applied {
  const topic = state.topics.get(topicId)
  assert(topic !== undefined, 'a topic that is deleted exists')
  state.topics.delete(topicId)
  state.topicsByName.delete(topic.name)
  return { result, changed: [topicId] }
}

function stepOf(state: MetadataState, command: Command): Step {
  if (command.kind === 'CreateTopic') return createTopic(state, command)
  if (command.kind === 'RestoreTopic' || command.kind === 'RestoreReservedTopic')
    return restoreTopic(state, command)
  if (command.kind === 'ReserveTopic') return { result: reserveTopic(state, command) }
  if (command.kind === 'ReleaseTopic') return { result: releaseTopic(state, command) }
  if (command.kind === 'SetObjectStore') return { result: setObjectStore(state, command) }
  if (command.kind === 'CountCollection') return { result: countCollection(state, command) }
  if (command.kind === 'AllocateProducerIds') return { result: allocate(state, command) }
  if (command.kind === 'FoundCluster') return { result: foundCluster(state, command) }
  if (command.kind === 'AlterAccess') return { result: alterAccess(state.access, command) }
  if (command.kind === 'BootstrapAdmin') return { result: bootstrapAdmin(state.access, command) }
  if (command.kind === 'AddNode') return { result: addNode(state, command) }
  if (command.kind === 'AddNumberedNode') return { result: addNumberedNode(state, command) }
  if (command.kind === 'SetNodeProfile') return { result: setNodeProfile(state, command) }
  if (command.kind === 'RecordClock') return { result: recordClock(state, command) }
  if (command.kind === 'AlterConfig') return { result: alterConfig(state, command) }
  if (command.kind === 'AlterGroupConfig') return { result: alterGroupConfig(state, command) }
  if (command.kind === 'LockRestarts') return { result: lockRestarts(state, command) }
  if (command.kind === 'UnlockRestarts') return { result: unlockRestarts(state, command) }
  if (command.kind === 'DrainNode') return { result: drainNode(state, command) }
  if (command.kind === 'DeclareLost') return { result: declareLost(state, command) }
  if (command.kind === 'ResumeCollection') return { result: resumeCollection(state) }
  if (command.kind === 'SetVoters') return { result: setVoters(state, command) }
  if (command.kind === 'SetNodeRole') return { result: setNodeRole(state, command) }
  if (command.kind === 'SetSupportedLevel') return { result: setSupportedLevel(state, command) }
  const topic = state.topics.get(command.topicId)
  if (topic === undefined) {
    const { topicId } = command
    return { result: refuse('UNKNOWN_TOPIC', `there is no topic with id ${topicId}`, { topicId }) }
  }
  switch (command.kind) {
    case 'DeleteTopic':
      return deleteTopic(state, topic, command)
    case 'EndRemoval':
      return endRemoval(state, topic, command)
    case 'AlterTopic':
      return alterTopic(topic, command)
    case 'SeparatePartitions':
      return separatePartitions(topic, command)
    case 'AddPartitions':
    case 'AddPartitionsAt':
      return addPartitions(topic, command)
    case 'ForceEnd':
      return forceEnd(topic, command)
    case 'RollSegment':
      return rollSegment(topic, command)
    case 'CancelEnd':
      return cancelEnd(topic, command)
    case 'MarkLeaderAcks':
      return markLeaderAcks(topic, command)
    case 'SplitRange':
      return splitRange(topic, command)
    case 'MergeRange':
      return mergeRange(topic, command)
    case 'SettleSegment':
      return settleSegment(topic, command)
    case 'ReassignSegment':
      return reassignSegment(topic, command)
    case 'DropSegments':
      return dropSegments(topic, command)
    case 'DropEmptySegments':
      return dropEmptySegments(topic, command)
    case 'SetLogStart':
      return setLogStart(topic, command)
    case 'BeginCompaction':
      return beginCompaction(topic, command)
    case 'CommitCompaction':
      return commitCompaction(topic, command)
    case 'AbortCompaction':
      return abortCompaction(topic, command)
    case 'ForgetUploads':
      return forgetUploads(topic, command)
    case 'ReplicateSegments':
      return replicateSegments(topic, command)
    case 'RecordUpload':
      return recordUpload(topic, command)
    case 'OffloadSegments':
      return offloadSegments(topic, command)
    case 'RecoverTopic':
      return recoverTopic(topic, command)
    default:
      return unreachable(command)
  }
}

function allocate(state: MetadataState, command: CommandOf<'AllocateProducerIds'>): Result {
  const { count } = command
  const first = state.nextProducerId
  if (!Number.isSafeInteger(count) || count < 1 || count > PRODUCER_IDS_MAX) {
    return refuse('INTERNAL', `${count} producer ids requested; expected 1 to ${PRODUCER_IDS_MAX}`)
  }
  if (!Number.isSafeInteger(first + count)) return refuse('INTERNAL', 'producer ids are used up')
  state.nextProducerId = first + count
  return { ok: true, answer: { first, count } }
}
