// A button that opens a dialog with three steps: fill in, review and confirm, see the result.

import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type Fields, useSubmit } from '../hooks.ts'
import { Failure, type Parent } from './layout.tsx'

export interface Plan {
  readonly summary: ComponentChildren
  /** Makes the change and describes the result. */
  apply(): Promise<string>
}

interface ActionProps extends Parent {
  readonly title: string
  /** Must not change anything. */
  readonly review: (field: Fields) => Plan | Promise<Plan>
}

/** A double click on Review must not also confirm. */
function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault()
}

function Dialog({
  title,
  review,
  children,
  onClose,
}: ActionProps & { onClose: () => void }): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  const step = useRef<HTMLDivElement>(null)
  const [plan, setPlan] = useState<Plan | undefined>(undefined)
  const [result, setResult] = useState('')
  const { busy, error, onSubmit } = useSubmit(async (field) => {
    if (plan === undefined) setPlan(await review(field))
    else setResult(await plan.apply())
  })
  useLayoutEffect(() => dialog.current?.showModal(), [])
  // Moving the focus off the button keeps a repeated Enter from confirming.
  useLayoutEffect(() => step.current?.focus(), [plan, result])
  return (
    <dialog ref={dialog} class="card" aria-label={title} onClose={onClose}>
      <form class="stack" onSubmit={onSubmit}>
        <h2>{title}</h2>
        <div class="stack" hidden={plan !== undefined}>
          {children}
        </div>
        {plan && (
          <div class="stack" ref={step} tabIndex={-1}>
            {result ? (
              <p role="status" class="notice good">
                {result}
              </p>
            ) : (
              plan.summary
            )}
          </div>
        )}
        <Failure error={error} />
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            {result || busy ? 'Close' : 'Cancel'}
          </button>
          {plan && !result && (
            <button type="button" disabled={busy} onClick={() => setPlan(undefined)}>
              Back
            </button>
          )}
          {!result && (
            <button type="submit" class="primary" aria-disabled={busy} onClick={ignoreSecondClick}>
              {plan ? 'Confirm' : 'Review'}
            </button>
          )}
        </div>
      </form>
    </dialog>
  )
}

export function Action(props: ActionProps): VNode {
  const [isOpen, setOpen] = useState(false)
  return (
    <>
      <button type="button" class="primary" onClick={() => setOpen(true)}>
        {props.title}
      </button>
      {isOpen && <Dialog {...props} onClose={() => setOpen(false)} />}
    </>
  )
}
