// A notice that says why there is no data, and what to do. Above data that is still shown, it takes a single line.

import type { ReactNode } from 'react';
import { Icon } from './icons';

interface Props {
  title: string;
  children?: ReactNode;
  tone?: 'plain' | 'error';
  action?: { text: string; run: () => void };
  line?: boolean;
  /** If it is given, the notice has a button that closes it. */
  close?: () => void;
}

export function Notice({ title, children, tone = 'plain', action, line = false, close }: Props) {
  return (
    <div className={`notice ${tone}${line ? ' line' : ''}`} role={tone === 'error' ? 'alert' : 'status'}>
      <p className="notice-title">{title}</p>
      {children && <div className="notice-text">{children}</div>}
      {action && (
        <button type="button" className="button" onClick={action.run}>
          {action.text}
        </button>
      )}
      {close && (
        <button type="button" className="button quiet" aria-label={`Close: ${title}`} onClick={close}>
          <Icon name="close" />
        </button>
      )}
    </div>
  );
}
