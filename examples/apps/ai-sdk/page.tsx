/** The chat in the browser. Its id is in the address, so a reload shows the same chat, and continues an answer. */
import { useChat } from '@ai-sdk/react'
import { generateId, getToolName, isToolUIPart } from 'ai'
import { createRoot } from 'react-dom/client'
import { type ChatMessage, latestTurns } from './history.ts'
import { RunTransport } from './transport.ts'

const language = navigator.language.startsWith('es') ? 'es' : 'en'
const words = {
  en: {
    question: 'Question',
    send: 'Send',
    stop: 'Stop',
    approve: 'Approve',
    decline: 'Decline',
    messages: 'Messages',
    reasoning: 'Reasoning',
    retrying: 'Waiting to try again.',
    stopped: 'Stopped.',
    failed: 'The answer has failed.',
  },
  es: {
    question: 'Pregunta',
    send: 'Enviar',
    stop: 'Detener',
    approve: 'Aprobar',
    decline: 'Rechazar',
    messages: 'Mensajes',
    reasoning: 'Razonamiento',
    retrying: 'Esperando para reintentar.',
    stopped: 'Respuesta detenida.',
    failed: 'La respuesta ha fallado.',
  },
}[language]
document.documentElement.lang = language

if (location.hash === '') history.replaceState(null, '', `#${generateId()}`)
const chatUrl = `/chats/${location.hash.slice(1)}`
const stored = (await (await fetch(chatUrl)).json()) as ChatMessage[]
const transport = new RunTransport(chatUrl, stored)

function Chat() {
  const { messages, setMessages, sendMessage, status, error } = useChat({ transport, messages: stored, resume: true })
  const isBusy = status === 'submitted' || status === 'streaming'

  function ask(form: FormData): void {
    document.querySelector('.messages')?.scrollTo(0, 0)
    setMessages(latestTurns)
    void sendMessage({ text: String(form.get('question')) })
  }

  return (
    <>
      <section className="messages" aria-label={words.messages} tabIndex={0}>
        <div role="log" aria-busy={isBusy}>
          {messages.map((message) => (
            <Message key={message.id} message={message} isLive={isBusy && message === messages.at(-1)} />
          ))}
        </div>
      </section>
      {error !== undefined && messages.at(-1)?.metadata?.state !== 'failed' && <Failure reason={error.message} />}
      <form action={ask}>
        <input name="question" aria-label={words.question} autoComplete="off" required />
        <button disabled={isBusy}>{words.send}</button>
        <button type="button" disabled={!isBusy} onClick={() => transport.act({ kind: 'stop' })}>
          {words.stop}
        </button>
      </form>
    </>
  )
}

function Message({ message: { role, parts, metadata }, isLive }: { message: ChatMessage; isLive: boolean }) {
  return (
    <article className={role}>
      {parts.map((part, index) => (
        <Part key={index} part={part} isLive={isLive && metadata === undefined} />
      ))}
      {metadata?.state === 'stopped' && <div className="note">{words.stopped}</div>}
      {metadata?.state === 'failed' && <Failure reason={metadata.error} />}
    </article>
  )
}

function Failure({ reason }: { reason: string }) {
  return (
    <p role="alert">
      {words.failed} {reason}
    </p>
  )
}

function Part({ part, isLive }: { part: ChatMessage['parts'][number]; isLive: boolean }) {
  if (part.type === 'text') return <p>{part.text}</p>
  if (part.type === 'reasoning' && part.text !== '')
    return (
      <details open>
        <summary>{words.reasoning}</summary>
        {part.text}
      </details>
    )
  if (part.type === 'data-retry' && isLive)
    return (
      <p className="note">
        {words.retrying} {part.data}
      </p>
    )
  if (!isToolUIPart(part)) return null
  const decide = (approved: boolean) => transport.act({ kind: 'approve', approvalId: part.toolCallId, approved })
  return (
    <div className={`tool ${part.state}`}>
      <code>
        {getToolName(part)} {JSON.stringify(part.output ?? part.errorText ?? part.input)}
      </code>
      {isLive && part.state === 'approval-requested' && (
        <>
          <button onClick={() => decide(true)}>{words.approve}</button>
          <button onClick={() => decide(false)}>{words.decline}</button>
        </>
      )}
    </div>
  )
}

createRoot(document.querySelector('#chat') as Element).render(<Chat />)
