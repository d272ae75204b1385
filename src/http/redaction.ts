/** A program may have put the text of a capability into a value or an error, whose reader must not get it. */
export function redacted(text: string): string {
  return text.replace(/cap:[\w-]{16,}/g, 'cap:…')
}
