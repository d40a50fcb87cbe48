// The signal of a handler's call. A handler that returns after it has seen the signal fire may have
// left work undone, so each call has a signal of its own that notes whether it was seen.
//
// `AbortSignal.any` adds no listener to its sources. Node.js 20 adds a symbol to them, and later
// versions read their internal `kAborted`. Neither is documented, so a self-test checks that every
// use is noticed. If it fails, signals are left as they are, and each that fires counts as seen.
//
// Creating a signal costs more than a short handler, so the calls of a partition reuse them.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'

const UNUSED_MAX = 256
/** By the partition's signal. */
const unused = new WeakMap<AbortSignal, WatchedSignal[]>()

/** Repeated if a polyfill replaces `AbortSignal.any`. */
let selfTest: { readonly any: unknown; readonly hasPassed: boolean } | undefined

type ListenerArguments = Parameters<AbortSignal['addEventListener']>

export class WatchedSignal implements Abortable {
  readonly signal: AbortSignal
  /** The current call has learned, or may have learned, that the signal has fired. */
  wasSeen = false
  private readonly parent: AbortSignal
  private readonly controller = new AbortController()
  private readonly initialSymbols: number
  /** Only those of the current call. */
  private readonly listeners = new Set<unknown>()
  private hasFired = false
  /** Something may follow the signal without a listener. It may also serve the later calls. */
  private mayHaveDependants: boolean

  private constructor(parent: AbortSignal, isInstrumented: boolean) {
    this.parent = parent
    this.signal = this.controller.signal
    this.mayHaveDependants = !isInstrumented
    if (isInstrumented) this.instrument(this.signal)
    this.initialSymbols = symbolsOf(this.signal)
    if (parent.aborted) this.onAbort(parent)
    else watchAbort(parent, this)
  }

  /** Whether this runtime shows which calls have seen their signal. */
  static get isExact(): boolean {
    const any: unknown = Reflect.get(AbortSignal, 'any')
    if (selfTest === undefined || selfTest.any !== any)
      selfTest = { any, hasPassed: WatchedSignal.passesSelfTest() }
    return selfTest.hasPassed
  }

  private static passesSelfTest(): boolean {
    type Use = (signal: AbortSignal) => unknown
    const isSeen = (before: Use | undefined, after?: Use): boolean => {
      const watched = new WatchedSignal(new AbortController().signal, true)
      before?.(watched.signal)
      watched.fire(undefined)
      after?.(watched.signal)
      return watched.wasSeen
    }
    const join: Use = (signal) => AbortSignal.any([signal])
    const read: Use = (signal) => signal.aborted
    try {
      return isSeen(join) && isSeen(undefined, join) && isSeen(undefined, read) && !isSeen(read)
    } catch {
      return false
    }
  }

  /** A signal that fires with `parent`. Call `release` when the handler has settled. */
  static take(parent: AbortSignal): WatchedSignal {
    const watched = unused.get(parent)?.pop() ?? new WatchedSignal(parent, WatchedSignal.isExact)
    if (watched.listeners.size > 0) watched.listeners.clear()
    watched.wasSeen = watched.hasFired && !WatchedSignal.isExact
    return watched
  }

  release(mayReuse: boolean): void {
    const list = unused.get(this.parent) ?? []
    if (!mayReuse || list.length >= UNUSED_MAX) return unwatchAbort(this.parent, this)
    if (list.push(this) === 1) unused.set(this.parent, list)
  }

  onAbort(parent: AbortSignal): void {
    this.fire(parent.reason)
  }

  fire(reason: unknown): void {
    if (this.hasFired) return
    const { signal } = this
    this.mayHaveDependants ||= symbolsOf(signal) > this.initialSymbols
    this.wasSeen = this.listeners.size > 0 || Boolean(signal.onabort) || this.mayHaveDependants
    this.controller.abort(reason)
    // Set last, because the listeners that earlier calls have left behind may read the signal.
    this.hasFired = true
  }

  private instrument(signal: AbortSignal): void {
    const original = AbortSignal.prototype
    const read = (name: keyof AbortSignal): PropertyDescriptor => ({
      configurable: true,
      get: (): unknown => {
        this.wasSeen ||= this.hasFired
        // The original getter reads `kAborted` too.
        const { mayHaveDependants } = this
        const value: unknown = Reflect.get(original, name, signal)
        this.mayHaveDependants = mayHaveDependants
        return value
      },
    })
    const method = (value: (...args: ListenerArguments) => void): PropertyDescriptor => ({
      configurable: true,
      writable: true,
      value,
    })
    Object.defineProperties(signal, {
      aborted: read('aborted'),
      reason: read('reason'),
      throwIfAborted: method(() => {
        if (signal.aborted) throw signal.reason
      }),
      addEventListener: method((...args) => {
        this.listeners.add(args[1])
        original.addEventListener.apply(signal, args)
      }),
      removeEventListener: method((...args) => {
        this.listeners.delete(args[1])
        original.removeEventListener.apply(signal, args)
      }),
    })
    this.watchInternalReads(signal)
  }

  private watchInternalReads(signal: AbortSignal): void {
    const key = Object.getOwnPropertySymbols(signal).find((each) => each.description === 'kAborted')
    if (key === undefined) return
    let value: unknown = Reflect.get(signal, key)
    Object.defineProperty(signal, key, {
      get: (): unknown => {
        this.mayHaveDependants = true
        this.wasSeen ||= this.hasFired
        return value
      },
      set: (next: unknown) => {
        value = next
      },
    })
  }
}

function symbolsOf(signal: AbortSignal): number {
  return Object.getOwnPropertySymbols(signal).length
}
