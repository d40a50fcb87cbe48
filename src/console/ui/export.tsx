// Copying to the clipboard and saving files.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { pause } from '../hooks.ts'

const FEEDBACK_MS = 1500

/** A page that is served without TLS from another host has no clipboard API. */
async function copy(text: string): Promise<void> {
  if (isSecureContext) return await navigator.clipboard.writeText(text)
  const onCopy = (event: ClipboardEvent): void => {
    event.clipboardData?.setData('text/plain', text)
    event.preventDefault()
  }
  document.addEventListener('copy', onCopy)
  const isCopied = document.execCommand('copy')
  document.removeEventListener('copy', onCopy)
  if (!isCopied) throw new Error('the browser refused to copy')
}

export function CopyButton({
  label = 'Copy',
  text,
}: {
  label?: string
  text: () => string
}): VNode {
  const [feedback, setFeedback] = useState('')
  const onClick = async (): Promise<void> => {
    setFeedback(
      await copy(text()).then(
        () => 'Copied',
        () => 'Not copied',
      ),
    )
    await pause(FEEDBACK_MS)
    setFeedback('')
  }
  return (
    <button type="button" class="small" aria-live="polite" onClick={() => void onClick()}>
      {feedback || label}
    </button>
  )
}

export function download(name: string, content: string | Uint8Array<ArrayBuffer>): void {
  const link = document.createElement('a')
  // A type that no browser would render, whatever the content.
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }))
  link.download = name
  link.click()
  URL.revokeObjectURL(link.href)
}
