// Page structure and status components.

import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { ApiError } from '../../model/http-api.ts'
import { sentence } from '../format.ts'
import type { Polled } from '../hooks.ts'

export interface Parent {
  readonly children?: ComponentChildren
}

/** Whether an element has the focus, other than the link that led to this page. */
function hasUserMovedFocus(): boolean {
  const focused = document.activeElement
  if (focused instanceof HTMLAnchorElement) return focused.href !== location.href
  return focused !== null && focused !== document.body
}

/**
 * Takes the focus, so that keyboard and screen reader users start at the new page, unless they
 * have moved on while it loaded.
 */
export function Header({
  title,
  note,
  children,
}: Parent & { title: string; note: ComponentChildren }): VNode {
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => {
    document.title = `${title} · EastGuard`
    if (!hasUserMovedFocus()) heading.current?.focus()
  }, [title])
  return (
    <header>
      <div>
        <h1 ref={heading} tabIndex={-1}>
          {title}
        </h1>
        <p class="muted">{note}</p>
      </div>
      <div class="buttons">{children}</div>
    </header>
  )
}

export function Card({
  title,
  tools,
  children,
}: Parent & { title: string; tools?: ComponentChildren }): VNode {
  return (
    <section class="card" aria-label={title}>
      <div class="bar">
        <h2>{title}</h2>
        {tools}
      </div>
      {children}
    </section>
  )
}

export function Stats({ values }: { values: Readonly<Record<string, ComponentChildren>> }): VNode {
  return (
    <dl class="stats">
      {Object.entries(values).map(([label, value]) => (
        <div key={label} class="card">
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

/** A remark at the foot of a card. */
export function Note({ children }: Parent): VNode {
  return <p class="note muted">{children}</p>
}

export function Badge({
  tone,
  children,
}: Parent & { tone: 'good' | 'warn' | 'bad' | 'muted' }): VNode {
  return <span class={`badge ${tone}`}>{children}</span>
}

export function Empty({ title, children }: Parent & { title: string }): VNode {
  return (
    <div class="empty">
      <strong>{title}</strong>
      <p class="muted">{children}</p>
    </div>
  )
}

export function Failure({
  error,
  children,
}: Parent & { error: ApiError | undefined }): VNode | null {
  if (error === undefined) return null
  return (
    <p role="alert" class="notice bad">
      <strong>{sentence(error.message)}</strong> {sentence(error.hint)} {children}
    </p>
  )
}

export function PollStatus({ of: { data, error } }: { of: Polled<unknown> }): VNode {
  if (data === undefined && error === undefined)
    return (
      <p role="status" class="empty muted">
        Loading…
      </p>
    )
  return <Failure error={error}>{data !== undefined && 'The data below is out of date.'}</Failure>
}
