// Histories of metadata operations on topics, as their callers saw them.
//
//   client-1   ├── create ──────┤ created t1          an operation takes effect atomically between
//   client-2        ├── describe ──┤ absent           its call and its return, if at all
//   client-3            ├── alter ─── ...  unknown    or at any moment after its call, or never
//
// An attempt is one request to a broker, so a retried SDK call is several attempts. An unanswered
// attempt has an unknown outcome and may take effect arbitrarily late.

export type PolicyValues = Readonly<Record<string, string | number>>

/** An operation on one topic name. */
export type Operation =
  | {
      readonly kind: 'create'
      /** Every creation of a name gives the same keys, and alterations only change keys among them. */
      readonly policy: PolicyValues
      /** Idempotency token, or empty for none. */
      readonly token: string
      readonly ifNotExists: boolean
    }
  | { readonly kind: 'alter'; readonly changes: PolicyValues }
  | { readonly kind: 'delete' }
  | { readonly kind: 'describe' }

/** The response. Fields that it omits, and extra policy keys, are not compared. */
export type Outcome =
  /** Made by this creation, or by an earlier attempt with the same token. */
  | { readonly kind: 'created'; readonly topicId?: string; readonly policy?: PolicyValues }
  /** The topic existed with an equal policy, and `ifNotExists` was set. */
  | { readonly kind: 'existing'; readonly topicId?: string; readonly policy?: PolicyValues }
  /** A creation was refused because the name was taken. */
  | { readonly kind: 'taken' }
  | { readonly kind: 'altered'; readonly policy?: PolicyValues }
  | { readonly kind: 'deleted' }
  | { readonly kind: 'described'; readonly topicId: string; readonly policy: PolicyValues }
  /** There was no topic of this name to alter, delete or describe. */
  | { readonly kind: 'absent' }
  /** Refused for another reason: took no effect and says nothing about the topic. */
  | { readonly kind: 'refused' }
  /** The operation may have taken effect, or may do so later. */
  | { readonly kind: 'unknown' }

export interface Attempt {
  /**
   * The calling client. Its attempts are sequential and listed in order: an answered attempt
   * precedes the next even if their timestamps are equal.
   */
  readonly process: string
  readonly name: string
  /** Call time on a clock shared by all processes. */
  readonly callMs: number
  /** Undefined: no answer came. */
  readonly returnMs: number | undefined
  readonly operation: Operation
  readonly outcome: Outcome
}

export type History = readonly Attempt[]
