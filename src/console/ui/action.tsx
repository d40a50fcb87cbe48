// Buttons that change something, and their dialog: fill in, review and confirm, see the result.
// The shell owns the dialog, so that it outlives a button whose row the action removes.

import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { CHANGED, errorOf, leavesDoubt } from '../api.ts'
import { sentence } from '../format.ts'
import { type Fields, useSubmit, useWindowEvent } from '../hooks.ts'
import { Failure, type Parent } from './layout.tsx'

const TOAST_MS = 6000
const DOUBT = 'The change may have been made.'

export interface Progress {
  /** Aborts when the dialog closes. */
  readonly signal: AbortSignal
  show(text: string): void
}

export interface Plan {
  readonly summary: ComponentChildren
  /** For a change that loses data or access: the label of its red button. */
  readonly danger?: string | undefined
  /** The name that the user must type to confirm. */
  readonly typed?: string | undefined
  /** The message to show if the outcome of `apply` is unknown. */
  readonly doubt?: string | undefined
  /** Whether `apply` may then run again, because it cannot make the change twice. */
  readonly isRepeatable?: (() => boolean) | undefined
  /** Makes the change. A string result is shown briefly; an element stays in the dialog. */
  readonly apply?: ((progress: Progress) => Promise<string | VNode>) | undefined
}

/** The children are the form's fields. Without any, the dialog opens on the review. */
interface ActionProps extends Parent {
  readonly title: string
  /** The button's text, if it is shorter than the title. */
  readonly label?: string
  readonly tone?: 'primary' | 'risky' | 'small'
  /** Why the action is not available. The button then opens this explanation. */
  readonly blocked?: string | false | undefined
  /** Must not change anything. */
  readonly review: (field: Fields) => Plan | Promise<Plan>
}

interface Toast {
  readonly tone: 'good' | 'bad'
  readonly text: string
}

let openDialog: (action: ActionProps) => void = () => {}

/** A double click on Review must not also confirm. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault()
}

function TypedName({ name, onTyped }: { name: string; onTyped: (text: string) => void }): VNode {
  return (
    <label>
      <span>
        Type <strong>{name}</strong> to confirm
      </span>
      <input
        autocomplete="off"
        spellcheck={false}
        onInput={(event) => onTyped(event.currentTarget.value)}
      />
    </label>
  )
}

function Submit({ plan, isDisabled }: { plan: Plan | undefined; isDisabled: boolean }): VNode {
  return (
    <button
      type="submit"
      class={plan?.danger ? 'danger' : 'primary'}
      aria-disabled={isDisabled}
      onClick={ignoreSecondClick}
    >
      {plan ? (plan.danger ?? 'Confirm') : 'Review'}
    </button>
  )
}

function Doubt({ plan: { doubt = DOUBT, isRepeatable } }: { plan: Plan }): VNode {
  return (
    <p role="alert" class="notice warn">
      <strong>{doubt}</strong>{' '}
      {isRepeatable?.()
        ? 'It is safe to confirm again.'
        : 'Close this dialog and check before you repeat it.'}
    </p>
  )
}

interface DialogProps {
  readonly action: ActionProps
  readonly onClose: () => void
  readonly onToast: (toast: Toast) => void
}

function Dialog({ action, onClose, onToast }: DialogProps): VNode {
  const { title, review, blocked, children } = action
  const dialog = useRef<HTMLDialogElement>(null)
  const step = useRef<HTMLDivElement>(null)
  const [closing] = useState(() => new AbortController())
  const [plan, setPlan] = useState<Plan | undefined>(undefined)
  const [typed, setTyped] = useState('')
  const [progress, show] = useState('')
  const [result, setResult] = useState<VNode | undefined>(undefined)
  const [isInDoubt, setInDoubt] = useState(false)
  const isSpent = isInDoubt && !plan?.isRepeatable?.()
  const isConfirmed = plan?.typed === undefined || typed.trim() === plan.typed
  const apply = async ({ apply: run, doubt = DOUBT }: Plan): Promise<void> => {
    if (run === undefined || !isConfirmed || isSpent) return
    try {
      const outcome = await run({ signal: closing.signal, show })
      if (typeof outcome !== 'string') return setResult(outcome)
      dialog.current?.close()
      onToast({ tone: 'good', text: outcome })
    } catch (thrown) {
      const failure = errorOf(thrown)
      const mayBeDone = isInDoubt || leavesDoubt(failure)
      setInDoubt(mayBeDone)
      if (!closing.signal.aborted) throw thrown
      const text = `${title}: ${sentence(failure.message)}`
      onToast({ tone: 'bad', text: mayBeDone ? `${text} ${doubt}` : text })
    } finally {
      show('')
      dispatchEvent(new Event(CHANGED))
    }
  }
  const { busy, error, onSubmit } = useSubmit(async (field) => {
    if (plan !== undefined) return await apply(plan)
    setTyped('')
    setPlan(await review(field))
  })
  useLayoutEffect(() => {
    dialog.current?.showModal()
    if (!blocked && !children) dialog.current?.querySelector('form')?.requestSubmit()
    return () => closing.abort()
  }, [])
  // Moving the focus off the button keeps a repeated Enter from confirming.
  useLayoutEffect(
    () => (step.current?.querySelector('input') ?? step.current)?.focus(),
    [plan, result],
  )
  const canSubmit =
    !blocked && !result && !isSpent && (plan ? plan.apply !== undefined : Boolean(children))
  return (
    <dialog ref={dialog} class="card" aria-label={title} onClose={onClose}>
      <form class="stack" onSubmit={onSubmit}>
        <h2>{title}</h2>
        {blocked ? (
          <p class="notice warn">{sentence(blocked)}</p>
        ) : (
          <div class="stack" hidden={plan !== undefined || !children}>
            {children}
          </div>
        )}
        {plan && (
          <div class="stack" ref={step} tabIndex={-1}>
            {result ?? plan.summary}
            {!result && plan.apply && plan.typed !== undefined && (
              <TypedName name={plan.typed} onTyped={setTyped} />
            )}
          </div>
        )}
        {progress && (
          <p role="status" class="notice muted">
            {progress}
          </p>
        )}
        <Failure error={error} />
        {plan && isInDoubt && !result && <Doubt plan={plan} />}
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            {canSubmit && !busy && !isInDoubt ? 'Cancel' : 'Close'}
          </button>
          {plan && !result && !isInDoubt && children && (
            <button type="button" disabled={busy} onClick={() => setPlan(undefined)}>
              Back
            </button>
          )}
          {canSubmit && <Submit plan={plan} isDisabled={busy || !isConfirmed} />}
        </div>
      </form>
    </dialog>
  )
}

export function ActionHost(): VNode {
  const [opened, setOpened] = useState<{ id: number; action?: ActionProps }>({ id: 0 })
  const [toast, setToast] = useState<Toast | undefined>(undefined)
  const close = (): void => setOpened(({ id }) => ({ id }))
  openDialog = (action) => {
    setToast(undefined)
    setOpened(({ id }) => ({ id: id + 1, action }))
  }
  useWindowEvent('hashchange', close)
  useEffect(() => {
    const timer = setTimeout(() => setToast(undefined), TOAST_MS)
    return () => clearTimeout(timer)
  }, [toast])
  const { id, action } = opened
  return (
    <>
      {action && (
        <Dialog
          key={id}
          action={action}
          // The close event may arrive after the next dialog has opened.
          onClose={() => setOpened((last) => (last.id === id ? { id } : last))}
          onToast={setToast}
        />
      )}
      <div role="status" class="toast">
        {toast && <p class={`notice ${toast.tone}`}>{toast.text}</p>}
      </div>
    </>
  )
}

export function Action(props: ActionProps): VNode {
  const { title, label, tone = '', blocked } = props
  return (
    <button
      type="button"
      class={blocked ? `${tone} blocked` : tone}
      aria-label={label && title}
      title={blocked ? sentence(blocked) : undefined}
      onClick={() => openDialog(props)}
    >
      {label ?? title}
    </button>
  )
}
