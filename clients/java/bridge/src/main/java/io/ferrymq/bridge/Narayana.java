package io.ferrymq.bridge;

import com.arjuna.ats.arjuna.common.CoordinatorEnvironmentBean;
import com.arjuna.ats.arjuna.common.CoreEnvironmentBean;
import com.arjuna.ats.arjuna.common.CoreEnvironmentBeanException;
import com.arjuna.ats.arjuna.common.ObjectStoreEnvironmentBean;
import com.arjuna.ats.arjuna.common.RecoveryEnvironmentBean;
import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.internal.arjuna.recovery.AtomicActionRecoveryModule;
import com.arjuna.ats.internal.arjuna.utils.UuidProcessId;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTAActionStatusServiceXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTANodeNameXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTATransactionLogXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.XARecoveryModule;
import com.arjuna.ats.jta.common.JTAEnvironmentBean;
import com.arjuna.ats.jta.recovery.XAResourceRecoveryHelper;
import com.arjuna.common.internal.util.propertyservice.BeanPopulator;
import jakarta.transaction.TransactionManager;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import javax.transaction.xa.XAResource;

/** Sets up the transaction manager and its recovery. */
public final class Narayana {
    private static final int SCAN_SECONDS = 2;

    private Narayana() {}

    /**
     * @param name marks this process's branches, which it rolls back if its log does not have them; no other process may use it
     * @param log must outlive the process and its container
     * @param resources each gives a connected resource for a recovery scan
     */
    public static TransactionManager start(String name, Path log, List<Callable<XAResource>> resources) throws CoreEnvironmentBeanException {
        CoreEnvironmentBean core = BeanPopulator.getDefaultInstance(CoreEnvironmentBean.class);
        core.setNodeIdentifier(name);
        core.setProcessImplementation(new UuidProcessId());
        BeanPopulator.getDefaultInstance(CoordinatorEnvironmentBean.class).setTransactionStatusManagerEnable(false);
        for (String store : Arrays.asList(null, "stateStore", "communicationStore")) {
            BeanPopulator.getNamedInstance(ObjectStoreEnvironmentBean.class, store).setObjectStoreDir(log.toString());
        }
        JTAEnvironmentBean jta = BeanPopulator.getDefaultInstance(JTAEnvironmentBean.class);
        jta.setXaRecoveryNodes(List.of(name));
        jta.setOrphanSafetyInterval(SCAN_SECONDS * 1000);
        jta.setXaResourceOrphanFilters(List.of(
                new JTATransactionLogXAResourceOrphanFilter(), new JTANodeNameXAResourceOrphanFilter(), new JTAActionStatusServiceXAResourceOrphanFilter()));
        XARecoveryModule branches = new XARecoveryModule();
        resources.forEach(resource -> branches.addXAResourceRecoveryHelper(new Helper(resource)));
        RecoveryEnvironmentBean recovery = BeanPopulator.getDefaultInstance(RecoveryEnvironmentBean.class);
        recovery.setRecoveryModules(List.of(new AtomicActionRecoveryModule(), branches));
        recovery.setRecoveryListener(false);
        recovery.setPeriodicRecoveryPeriod(SCAN_SECONDS);
        recovery.setRecoveryBackoffPeriod(1);
        RecoveryManager.manager();
        return jta.getTransactionManager();
    }

    private record Helper(Callable<XAResource> resource) implements XAResourceRecoveryHelper {
        @Override
        public boolean initialise(String parameter) {
            return true;
        }

        @Override
        public XAResource[] getXAResources() throws Exception {
            return new XAResource[] {resource.call()};
        }
    }
}
