import { createRoot } from 'react-dom/client';
import { App } from './app';
import './styles/base.css';
import './styles/parts.css';
import './styles/views.css';
import './styles/readings.css';
import './styles/charts.css';
import './styles/compare.css';
import './styles/cardinality.css';
import './styles/refusals.css';
import './styles/findings.css';
import './styles/stacks.css';
import { applyStoredTheme } from './ui/theme';

applyStoredTheme();
createRoot(document.getElementById('root')!).render(<App />);
