// Sequential specification of one topic name. It shares no code with the metadata state machine.
//
//   absent ──create──> present { id, token, policy } ──alter──> present { id, token, other policy }
//     ^                                  │
//     └────────────delete────────────────┘      topic ids are never reused
//
// An unanswered create yields a topic with an unknown id, which the first response to name it
// fixes.

import { unreachable } from '../../../base/assert.ts'
import type { Operation, Outcome, PolicyValues } from './types.ts'

interface Present {
  readonly topicId: string | undefined
  readonly token: string
  readonly policy: PolicyValues
}

export interface State {
  readonly topic: Present | undefined
  /** Ids of topics of this name that were deleted. */
  readonly gone: Gone | undefined
}

interface Gone {
  readonly topicId: string
  readonly before: Gone | undefined
}

export const INITIAL_STATE: State = { topic: undefined, gone: undefined }

/**
 * Applies an answered operation. Returns the same object if unchanged, undefined if the outcome is
 * impossible.
 */
export function answered(state: State, operation: Operation, outcome: Outcome): State | undefined {
  switch (operation.kind) {
    case 'create':
      return creation(state, operation, outcome)
    case 'alter':
      return alteration(state, operation.changes, outcome)
    case 'delete':
      if (outcome.kind === 'absent') return absent(state)
      return outcome.kind === 'deleted' && state.topic !== undefined ? without(state) : undefined
    case 'describe':
      if (outcome.kind === 'absent') return absent(state)
      return outcome.kind === 'described' ? seen(state, outcome) : undefined
    default:
      return unreachable(operation)
  }
}

/** Applies an unanswered operation. Returns the same object if unchanged. */
export function unanswered(state: State, operation: Operation): State {
  const { topic } = state
  switch (operation.kind) {
    case 'create':
      return topic === undefined ? made(state, operation, undefined) : state
    case 'alter':
      return topic === undefined ? state : changed(state, topic, operation.changes)
    case 'delete':
      return topic === undefined ? state : without(state)
    case 'describe':
      return state
    default:
      return unreachable(operation)
  }
}

/** Whether the outcome implies that the state did not change. */
export function isReadOnly(outcome: Outcome): boolean {
  const { kind } = outcome
  return kind === 'described' || kind === 'absent' || kind === 'existing' || kind === 'taken'
}

/** A key shared by states that later responses cannot distinguish. */
export function stateKey(state: State, keys: readonly string[]): string {
  const { topic } = state
  if (topic === undefined) return '-'
  return `${topic.topicId ?? '?'}|${topic.token}|${keys.map((key) => topic.policy[key]).join('|')}`
}

type Creation = Extract<Operation, { kind: 'create' }>

function creation(state: State, operation: Creation, outcome: Outcome): State | undefined {
  const { topic } = state
  const again = topic !== undefined && operation.token !== '' && topic.token === operation.token
  const equal =
    topic !== undefined && operation.ifNotExists && agrees(topic.policy, operation.policy)
  if (outcome.kind === 'created') {
    if (topic !== undefined) return again ? seen(state, outcome) : undefined
    if (outcome.topicId !== undefined && isGone(state, outcome.topicId)) return undefined
    return seen(made(state, operation, outcome.topicId), outcome)
  }
  if (topic === undefined || again) return undefined
  if (outcome.kind === 'existing') return equal ? seen(state, outcome) : undefined
  return outcome.kind === 'taken' && !equal ? state : undefined
}

function alteration(state: State, changes: PolicyValues, outcome: Outcome): State | undefined {
  const { topic } = state
  if (outcome.kind === 'absent') return absent(state)
  if (outcome.kind !== 'altered' || topic === undefined) return undefined
  return seen(changed(state, topic, changes), outcome)
}

function absent(state: State): State | undefined {
  return state.topic === undefined ? state : undefined
}

/** Checks a response against the state, and learns the topic id if it was unknown. */
function seen(
  state: State,
  answer: { readonly topicId?: string; readonly policy?: PolicyValues },
): State | undefined {
  const { topic } = state
  const { topicId, policy } = answer
  if (topic === undefined) return undefined
  if (policy !== undefined && !agrees(topic.policy, policy)) return undefined
  if (topicId === undefined || topicId === topic.topicId) return state
  if (topic.topicId !== undefined || isGone(state, topicId)) return undefined
  return { ...state, topic: { ...topic, topicId } }
}

function made(state: State, { token, policy }: Creation, topicId: string | undefined): State {
  return { ...state, topic: { topicId, token, policy } }
}

function changed(state: State, topic: Present, changes: PolicyValues): State {
  const policy = { ...topic.policy, ...changes }
  return agrees(topic.policy, policy) ? state : { ...state, topic: { ...topic, policy } }
}

function without(state: State): State {
  const topicId = state.topic?.topicId
  const gone = topicId === undefined ? state.gone : { topicId, before: state.gone }
  return { topic: undefined, gone }
}

function isGone(state: State, topicId: string): boolean {
  for (let one = state.gone; one !== undefined; one = one.before) {
    if (one.topicId === topicId) return true
  }
  return false
}

/** Whether the response matches every known policy value. */
function agrees(known: PolicyValues, values: PolicyValues): boolean {
  return Object.keys(known).every((key) => known[key] === values[key])
}
