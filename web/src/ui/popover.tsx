// A button that opens a panel, which takes the focus. Escape, a click outside, or leaving with Tab closes the panel and
// returns the focus to the button.

import { useEffect, useId, useRef, useState, type ReactNode } from 'react';

interface Props {
  label: string;
  /** Pass false if the button's content is already its accessible name. */
  named?: boolean;
  button: ReactNode;
  className?: string;
  align?: 'left' | 'right';
  disabled?: boolean;
  /** The key that opens the panel, for assistive technology. */
  shortcut?: string;
  id?: string;
  children: (close: () => void) => ReactNode;
}

export function Popover({
  label,
  named = true,
  button,
  className = 'button',
  align = 'left',
  disabled,
  shortcut,
  id,
  children,
}: Props) {
  const [open, setOpen] = useState(false);
  const root = useRef<HTMLDivElement>(null);
  const content = useRef<HTMLDivElement>(null);
  const panel = useId();
  const close = () => {
    setOpen(false);
    root.current?.querySelector('button')?.focus();
  };
  useEffect(() => {
    if (!open) return;
    // A shortcut can open the panel from anywhere, so the focus moves into it, unless one of its fields has taken the
    // focus already.
    if (!content.current?.contains(document.activeElement)) content.current?.focus();
    const outside = (event: PointerEvent) => {
      if (!root.current?.contains(event.target as Node)) setOpen(false);
    };
    document.addEventListener('pointerdown', outside);
    return () => document.removeEventListener('pointerdown', outside);
  }, [open]);
  return (
    <div
      className="popover"
      ref={root}
      onKeyDown={(event) => {
        if (event.key !== 'Escape' || !open) return;
        event.stopPropagation();
        close();
      }}
      onBlur={(event) => {
        if (open && event.relatedTarget && !root.current?.contains(event.relatedTarget as Node)) setOpen(false);
      }}
    >
      <button
        type="button"
        id={id}
        className={className}
        aria-label={named ? label : undefined}
        aria-expanded={open}
        aria-controls={open ? panel : undefined}
        aria-keyshortcuts={shortcut}
        disabled={disabled}
        onClick={() => setOpen(!open)}
      >
        {button}
      </button>
      {open && (
        <div className={`panel ${align}`} ref={content} id={panel} role="dialog" aria-label={label} tabIndex={-1}>
          {children(close)}
        </div>
      )}
    </div>
  );
}
