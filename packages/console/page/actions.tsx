// Action buttons. Each previews its effect, and runs only after confirmation. A read-only console renders none.

import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { changes, type Loaded, settings } from './calls.js'
import { Await, Failure, Text } from './parts.js'

export interface Plan {
  effect: ComponentChildren
  /** Resolves to a message that describes the result. Omitted if there is nothing to do. */
  run?: (() => Promise<string>) | undefined
}

interface ActionProps {
  label: string
  /** The dialog's other button, for an action that "Cancel" could be taken to confirm. */
  dismissLabel?: string
  title: string
  /** The topic that the dialog names, and that is refreshed after the action. */
  topic: string
  isDestructive?: boolean
  isPrimary?: boolean
  plan(): Promise<Plan> | Plan
}

/** The dialog belongs to the page, because a refresh may remove the row that opened it. */
const requests = new EventTarget()

export function Action(action: ActionProps): JSX.Element | null {
  if (settings.isReadOnly) return null
  const open = (event: MouseEvent): void => {
    const { form } = event.currentTarget as HTMLButtonElement
    event.preventDefault()
    if (form?.reportValidity() !== false) requests.dispatchEvent(new CustomEvent('open', { detail: action }))
  }
  return (
    <button type="submit" class={action.isPrimary ? 'primary' : action.isDestructive ? 'danger' : ''} onClick={open}>
      {action.label}
    </button>
  )
}

const DONE_MS = 8000

export function Confirmation(): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const opened = useRef<ActionProps | undefined>(undefined)
  const [state, setState] = useState<Loaded<Plan> & { action?: ActionProps; isRunning?: boolean; failure?: Error }>({})
  const [done, setDone] = useState('')
  useEffect(() => {
    const open = async (event: Event): Promise<void> => {
      const action = { ...(event as CustomEvent<ActionProps>).detail }
      opened.current = action
      setState({ action })
      dialog.current!.showModal()
      const planned = await (async () => ({ value: await action.plan() }))().catch((error) => ({ error }))
      if (opened.current === action) setState({ action, ...planned })
    }
    // The question was about the view that has gone.
    const close = (): void => dialog.current!.close()
    requests.addEventListener('open', open)
    addEventListener('hashchange', close)
    return () => {
      requests.removeEventListener('open', open)
      removeEventListener('hashchange', close)
    }
  }, [])
  useEffect(() => {
    const timer = setTimeout(() => setDone(''), DONE_MS)
    return () => clearTimeout(timer)
  }, [done])
  const { action, value: plan, isRunning, failure } = state
  const confirm = async (): Promise<void> => {
    setState({ ...state, isRunning: true, failure: undefined })
    // The action goes on if its dialog is closed.
    const isShown = (): boolean => opened.current === action && dialog.current!.open
    try {
      setDone(await plan!.run!())
      if (isShown()) dialog.current!.close()
    } catch (error) {
      if (isShown()) setState({ ...state, failure: error as Error })
      else setDone(`${action!.label} has failed: ${(error as Error).message}`)
    }
    changes.dispatchEvent(new CustomEvent('change', { detail: action!.topic }))
  }
  return (
    <>
      <dialog ref={dialog} aria-labelledby="question">
        <p class="kind">
          <Text text={action?.topic ?? ''} />
        </p>
        <h2 id="question">
          <Text text={action?.title ?? ''} />
        </h2>
        <Await of={state}>{({ effect }) => <div class="effect">{effect}</div>}</Await>
        <Failure error={failure} />
        <footer>
          <button type="button" autofocus onClick={() => dialog.current!.close()}>
            {isRunning ? 'Hide' : (action?.dismissLabel ?? 'Cancel')}
          </button>
          <button
            type="button"
            class={action?.isDestructive ? 'primary danger' : 'primary'}
            disabled={isRunning || !plan?.run}
            onClick={confirm}
          >
            {isRunning ? 'Working…' : action?.label}
          </button>
        </footer>
      </dialog>
      <output class="toast">{done}</output>
    </>
  )
}
